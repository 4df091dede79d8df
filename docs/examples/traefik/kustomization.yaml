# Traefik with routes from Git. README.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [namespaces.yaml, quorum, writer, app]
images:
- {name: registry.example.com/kraft-operator, newName: registry.example.com/kraft-operator} # set your image of kraft-operator
