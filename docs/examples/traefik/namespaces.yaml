# The quorum, and the only Pod that can write to it
apiVersion: v1
kind: Namespace
metadata:
  name: platform
---
# The application
apiVersion: v1
kind: Namespace
metadata:
  name: edge
