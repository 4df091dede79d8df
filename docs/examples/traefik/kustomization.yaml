# Traefik with routes from Git, for the quorum of config/samples. Set your image of kraft-operator in both manifests.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [job.yaml, deployment.yaml]
configMapGenerator: # its name changes with its content, and so does the Job that mounts it
- name: routes
  files: [routes/routes.yaml]
