name: Bug report
description: The operator, a quorum or a command does not do what the manual says.
labels: [bug]
body:
- type: markdown
  attributes:
    value: Do not report a vulnerability here. SECURITY.md describes how to report one privately.
- type: textarea
  id: problem
  attributes:
    label: What happened?
    description: Give the commands that you ran, their output, and what you expected instead.
  validations:
    required: true
- type: textarea
  id: report
  attributes:
    label: The quorum's report
    description: >-
      Run `kubectl quorum report NAME -n NAMESPACE` while the problem lasts, and drag the ZIP file here. It holds the state and the logs
      of the quorum and the operator, but no records and no Secrets. Issues are public, so look through it first.
      Without Kubernetes, paste the output of `quorum describe status` and the members' logs.
  validations:
    required: true
- type: input
  id: version
  attributes:
    label: Version
    description: The tag of the operator's image, or the output of `quorum --version`.
  validations:
    required: true
- type: input
  id: platform
  attributes:
    label: Kubernetes and storage
    placeholder: EKS 1.34, gp3 volumes
- type: input
  id: client
  attributes:
    label: Client library
    description: Its name and version, if an application is affected.
    placeholder: librdkafka 2.8.0
