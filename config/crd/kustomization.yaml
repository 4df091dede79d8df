# Only the CRDs, to install them separately from the operator.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- bases/kraft-operator.io_metadataquorums.yaml
- bases/kraft-operator.io_quorumrecoveries.yaml
# Deleting a CRD deletes all resources of its kind, so Argo CD, Flux and Helm must never prune it.
commonAnnotations:
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
  kustomize.toolkit.fluxcd.io/prune: disabled
  helm.sh/resource-policy: keep
