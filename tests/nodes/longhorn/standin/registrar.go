// The sidecars of Longhorn's CSI plugin: the registrar and the liveness probe.

package main

import (
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// Longhorn's own CSI plugin listens once it has reached a manager.
func pluginIsUp() bool {
	connection, err := net.Dial("unix", "/csi/csi.sock")
	return err == nil && connection.Close() == nil
}

func reportLiveness(w http.ResponseWriter, _ *http.Request) {
	if !pluginIsUp() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

// register announces a node service that mounts nothing to the kubelet.
func register(pod string) {
	var own object
	for kube("GET", pods+"/"+pod, nil, &own) != nil || !pluginIsUp() {
		time.Sleep(time.Second)
	}
	go serveGRPC("/csi/standin.sock", map[string][]byte{"NodeGetInfo": fields(own.Spec.NodeName)})
	time.Sleep(200 * time.Millisecond)
	serveGRPC("/registration/"+driver+"-reg.sock", map[string][]byte{
		"GetInfo": fields("CSIPlugin", driver, "/var/lib/kubelet/plugins/"+driver+"/standin.sock", "1.0.0"),
	})
}

// fields encodes short strings as the protobuf fields 1, 2 and so on.
func fields(values ...string) (message []byte) {
	for index, value := range values {
		message = append(append(message, byte((index+1)<<3|2), byte(len(value))), value...)
	}
	return message
}

// serveGRPC responds to each method with its fixed message, or with an empty one.
func serveGRPC(path string, responses map[string][]byte) {
	os.Remove(path)
	listener, err := net.Listen("unix", path)
	check(err)
	server := http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		response := responses[r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]]
		w.Header().Set("Content-Type", "application/grpc")
		w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(response))), response...))
		w.(http.Flusher).Flush()
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	})}
	server.Protocols.SetUnencryptedHTTP2(true)
	check(server.Serve(listener))
}
