# The operator without the CRDs and the namespace. `kubectl delete -k config/operator` removes the operator, while
# quorums keep running and keep their PVCs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kraft-operator-system
namePrefix: kraft-operator-
labels:
- pairs:
    app.kubernetes.io/part-of: kraft-operator
  includeTemplates: true
resources:
- ../rbac
- ../manager
