apiVersion: v2
name: maint
description: Makes unattended Kubernetes node reboots safe. A companion of kured.
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.31.0-0"
keywords: [kured, reboot, drain, maintenance]
