// Requests to the API server and to Longhorn's manager.

package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	pods    = "/api/v1/namespaces/longhorn-system/pods"
)

// object has the fields of a Pod and of a VolumeAttachment that are needed here.
type object struct {
	Metadata struct {
		Name, DeletionTimestamp string
		Finalizers              []string
	}
	Spec struct {
		NodeName string
		Source   struct{ PersistentVolumeName string }
	}
	Status struct {
		Attached   bool
		Conditions []struct{ Type, Status string }
	}
}

type dict = map[string]any

var plain = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

var secure = sync.OnceValue(func() *http.Client {
	pem, _ := os.ReadFile(account + "ca.crt")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
})

func kube(method, path string, body, result any) error {
	return call(secure(), method, "https://"+os.Getenv("KUBERNETES_SERVICE_HOST")+path, body, result)
}

func call(client *http.Client, method, url string, body, result any) error {
	var content []byte
	if body != nil {
		content, _ = json.Marshal(body)
	}
	request, _ := http.NewRequest(method, url, bytes.NewReader(content))
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/json")
	if client != plain {
		token, _ := os.ReadFile(account + "token")
		request.Header.Set("Authorization", "Bearer "+string(token))
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	content, err = io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s %v", method, url, content, err)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(content, result)
}
