apiVersion: v2
name: holdfast
description: A distributed lock service with fencing tokens, stored in etcd
type: application
version: 0.15.0
appVersion: 0.15.0
# The pods use the sleep action in their preStop hook.
kubeVersion: '>=1.30.0-0'
keywords: [lock, semaphore, leader-election, etcd]
