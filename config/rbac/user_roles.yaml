# These add our kinds to the built-in roles edit and view, so that users who can edit a namespace can create, scale and
# recover quorums in it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums, quorumrecoveries]
  verbs: [create, delete, deletecollection, patch, update]
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums/scale]
  verbs: [patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: view
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [kraft-operator.io]
  resources: [metadataquorums, metadataquorums/scale, metadataquorums/status, quorumrecoveries, quorumrecoveries/status]
  verbs: [get, list, watch]
