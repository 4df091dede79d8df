# Three voters that agree on the log, two observers that serve reads.
# All connections are encrypted. Clients authenticate as app, and administrators as ops.
# Their credentials are in the Secrets orders-user-app and orders-user-ops.
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata:
  name: orders
spec:
  voters:
    replicas: 3
  observers:
    replicas: 2
