apiVersion: v2
name: kraft-operator
description: Runs replicated metadata logs (KRaft quorums) that nobody notices being upgraded
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">= 1.32.0-0"
