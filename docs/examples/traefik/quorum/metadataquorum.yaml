# The operator creates the Secrets orders-user-writer and orders-user-reader.
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata:
  name: orders
spec:
  voters:
    replicas: 3
  observers:
    replicas: 2
  security:
    users:
    - {name: writer, role: Append, writePrefix: routes/}
    - {name: reader, role: Read}
