// An application with the volume $VOLUME. It uses the engine's socket, as the iSCSI target would.

package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"
)

const (
	mebibyte  = 1 << 20
	blockSize = 4096
	// The data of `fill` ends before the first numbered block.
	firstBlock = 1024 * mebibyte

	readRequest, writeRequest, success = 0, 1, 2
)

type volume struct{ net.Conn }

func open() (volume, error) {
	connection, err := net.Dial("unix", "/sockets/longhorn-"+os.Getenv("VOLUME")+".sock")
	return volume{connection}, err
}

// request reads or writes the data at this offset.
func (v volume) request(kind uint32, offset int64, data []byte) error {
	header := struct {
		Magic          uint16
		Sequence, Type uint32
		Offset         int64
		Size, Length   uint32
	}{Magic: 0x1b01, Type: kind, Offset: offset, Size: uint32(len(data))}
	if kind == writeRequest {
		header.Length = header.Size
	}
	v.SetDeadline(time.Now().Add(30 * time.Second))
	if err := binary.Write(v, binary.LittleEndian, header); err != nil {
		return err
	}
	if _, err := v.Write(data[:header.Length]); err != nil {
		return err
	}
	if err := binary.Read(v, binary.LittleEndian, &header); err != nil {
		return err
	}
	body := make([]byte, header.Length)
	if _, err := io.ReadFull(v, body); err != nil {
		return err
	}
	if header.Type != success || (kind == readRequest && len(body) != len(data)) {
		return fmt.Errorf("the engine responded with type %d: %.200q", header.Type, body)
	}
	copy(data, body)
	return nil
}

// transfer writes random data to the start of the volume, or reads it, and prints its hash.
func transfer(write bool, mebibytes string) {
	count, err := strconv.Atoi(mebibytes)
	check(err)
	v, err := open()
	check(err)
	hash, data := sha256.New(), make([]byte, mebibyte)
	for index := range int64(count) {
		if write {
			rand.Read(data)
			check(v.request(writeRequest, index*mebibyte, data))
		} else {
			check(v.request(readRequest, index*mebibyte, data))
		}
		hash.Write(data)
	}
	fmt.Printf("%x\n", hash.Sum(nil))
}

// block returns the offset and the content of a numbered block.
func block(number string) (int64, []byte, error) {
	index, err := strconv.ParseUint(number, 10, 16)
	digest := sha256.Sum256([]byte(number))
	return firstBlock + int64(index)*blockSize, bytes.Repeat(digest[:], blockSize/len(digest)), err
}

func writeBlock(number string) error {
	offset, content, err := block(number)
	if err != nil {
		return err
	}
	v, err := open()
	if err != nil {
		return err
	}
	defer v.Close()
	return v.request(writeRequest, offset, content)
}

// serveWrites responds to PUT /NUMBER with 200 once the engine has acknowledged that block.
func serveWrites() {
	http.HandleFunc("PUT /{number}", func(w http.ResponseWriter, r *http.Request) {
		if err := writeBlock(r.PathValue("number")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	check(http.ListenAndServe(":8080", nil))
}

// readWrites reads the blocks whose numbers are on stdin, and returns their count and the numbers of the lost ones.
func readWrites() (count int, lost []string) {
	v, err := open()
	check(err)
	stored := make([]byte, blockSize)
	for numbers := bufio.NewScanner(os.Stdin); numbers.Scan(); count++ {
		offset, content, err := block(numbers.Text())
		check(err)
		check(v.request(readRequest, offset, stored))
		if !bytes.Equal(stored, content) {
			lost = append(lost, numbers.Text())
		}
	}
	return count, lost
}

// verifyWrites prints the count of the blocks. It fails if one was lost.
func verifyWrites() {
	count, lost := readWrites()
	if len(lost) > 0 {
		log.Fatalf("blocks %v were acknowledged and are lost", lost)
	}
	fmt.Println(count)
}

// countLostWrites prints how many of the blocks were lost. It fails if there were none to read.
func countLostWrites() {
	count, lost := readWrites()
	if count == 0 {
		log.Fatal("no block was acknowledged")
	}
	fmt.Println(len(lost))
}
