# The operator with everything it needs, in namespace kraft-operator-system. `make push` builds an image and
# a kustomization that uses it. To set the image of the operator and the members in your own overlay:
#
#   resources: [config/default]
#   images: [{name: controller, newName: registry.example.com/kraft-operator, newTag: v1}]
#
# To remove the operator but keep the quorums, delete config/operator instead. This kustomization includes the CRDs, and
# deleting them deletes every MetadataQuorum.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
- pairs:
    app.kubernetes.io/part-of: kraft-operator
resources:
- ../crd
- namespace.yaml
- ../operator
