# Traefik with routes from Git. README.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [namespaces.yaml, quorum, writer, app]
# A new Pod of Traefik starts with these files while the quorum is down. List the same files as in writer/kustomization.yaml.
configMapGenerator:
- name: routes-fallback
  namespace: edge
  files: [writer/routes/routes.yaml]
  options: {disableNameSuffixHash: true} # a new name would restart Traefik at each commit
images:
- {name: registry.example.com/kraft-operator, newName: registry.example.com/kraft-operator} # set your image of kraft-operator
