// The attacher, which turns VolumeAttachments into tickets through the API of Longhorn's manager.

package main

import (
	"fmt"
	"log"
	"sync"
	"time"
)

const (
	finalizer   = "external-attacher/driver-longhorn-io"
	attachments = "/apis/storage.k8s.io/v1/volumeattachments"
)

// The first Ready attacher pod works, in place of an elected leader.
func leads(pod string) bool {
	var list struct{ Items []object }
	kube("GET", pods+"?labelSelector=app%3Dcsi-attacher", nil, &list)
	for _, item := range list.Items {
		for _, condition := range item.Status.Conditions {
			if condition.Type == "Ready" && condition.Status == "True" && item.Metadata.DeletionTimestamp == "" {
				return item.Metadata.Name == pod
			}
		}
	}
	return false
}

func attacher(pod string) {
	var busy sync.Map
	for ; ; time.Sleep(time.Second) {
		var list struct{ Items []object }
		kube("GET", attachments, nil, &list)
		for _, item := range list.Items {
			if (item.Status.Attached && item.Metadata.DeletionTimestamp == "") || !leads(pod) {
				continue
			}
			if _, running := busy.LoadOrStore(item.Metadata.Name, true); !running {
				go func() {
					log.Println(item.Spec.Source.PersistentVolumeName, item.Spec.NodeName, reconcile(item))
					time.Sleep(time.Second)
					busy.Delete(item.Metadata.Name)
				}()
			}
		}
	}
}

// reconcile adds or removes the ticket of a VolumeAttachment. A PersistentVolume must have the name of its volume.
func reconcile(item object) error {
	path, name := attachments+"/"+item.Metadata.Name, item.Metadata.Name
	url := "http://longhorn-backend:9500/v1/volumes/" + item.Spec.Source.PersistentVolumeName
	attach := item.Metadata.DeletionTimestamp == ""
	ticket := dict{"hostId": item.Spec.NodeName, "attachmentID": name, "attacherType": "csi-attacher"}
	type volume struct {
		Ready            bool
		State            string
		VolumeAttachment struct {
			Attachments map[string]struct{ Satisfied bool }
		}
	}
	action := "detach"
	if attach {
		var now volume
		if err := kube("PATCH", path, dict{"metadata": dict{"finalizers": []string{finalizer}}}, nil); err != nil {
			return err
		}
		if err := call(plain, "GET", url, nil, &now); err != nil || !now.Ready {
			return fmt.Errorf("not ready for workloads: %v", err)
		}
		action = "attach"
	}
	if err := call(plain, "POST", url+"?action="+action, ticket, nil); err != nil {
		return err
	}
	for range 45 {
		time.Sleep(2 * time.Second)
		var now volume
		if call(plain, "GET", url, nil, &now) != nil {
			continue
		}
		switch state, exists := now.VolumeAttachment.Attachments[name]; {
		case attach && state.Satisfied && now.State == "attached":
			return kube("PATCH", path+"/status", dict{"status": dict{"attached": true}}, nil)
		case !attach && !exists:
			return kube("PATCH", path, dict{"metadata": dict{"finalizers": nil}}, nil)
		}
	}
	return fmt.Errorf("%s timed out", action)
}
