apiVersion: v2
name: kraft-operator
description: Runs replicated metadata logs (KRaft quorums) and upgrades them without downtime
type: application
version: 0.18.0
appVersion: 0.18.0
kubeVersion: ">= 1.32.0-0"
