// Stand-ins for Longhorn's CSI sidecars, and an application that uses a volume without a block device.
// A sidecar's role follows from its arguments and its pod's name, so one image serves for all of them.
package main

import (
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

const driver = "driver.longhorn.io"

func main() {
	pod, _ := os.Hostname()
	switch args := strings.Join(os.Args[1:], " "); {
	case args == "serve":
		go serveWrites()
	case strings.HasPrefix(args, "fill "), strings.HasPrefix(args, "hash "):
		transfer(os.Args[1] == "fill", os.Args[2])
		return
	case args == "verify":
		verifyWrites()
		return
	case args == "lost":
		countLostWrites()
		return
	case strings.Contains(args, "--kubelet-registration-path"):
		go register(pod)
	case strings.HasPrefix(pod, "longhorn-csi-plugin"):
		go http.ListenAndServe(":9808", http.HandlerFunc(reportLiveness))
	case strings.HasPrefix(pod, "csi-attacher"):
		go attacher(pod)
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	<-stop
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
