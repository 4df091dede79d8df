# How lint sees this repository. No rule counts lines or asks for comments: they measure, they do not see.
version: "2"
run:
  timeout: 20m
  build-tags: [e2e, interop, realtime] # tests that the machine decides on are looked at all the same
linters:
  default: none
  enable:
    - bodyclose        # leaked HTTP bodies in health checks and tests
    - containedctx     # no context in structs
    - contextcheck     # do not drop the caller's context
    - copyloopvar
    - depguard         # the arrows between our packages
    - durationcheck
    - errcheck
    - errname          # ErrX / XError
    - errorlint        # errors.Is, errors.As, %w
    - exhaustive       # switches over enums
    - fatcontext
    - forbidigo        # time.Now, global rand, fmt.Print
    - ginkgolinter
    - gochecksumtype   # switches over Event, Action
    - gocritic
    - gosec
    - govet
    - importas
    - ineffassign
    - intrange
    - loggercheck      # odd key-value pairs in logr calls
    - misspell
    - modernize
    - nakedret
    - nilerr
    - noctx
    - nolintlint       # a reason for every exception
    - perfsprint
    - predeclared
    - promlinter       # metric names
    - reassign
    - revive
    - sloglint
    - staticcheck
    - testifylint
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting       # t.Context, t.TempDir
    - wastedassign
  settings:
    depguard:
      rules: # the arrows of ARCHITECTURE.md, "Import rules"
        pure-quorum: # the core takes values and returns values
          files: ["**/quorum/raft/*.go", "**/addrbook/*.go", "**/fencing/*.go", "**/quorum/record/*.go", "**/quorum/group/*.go", "!$test"]
          deny:
            - {pkg: "net", desc: "the core does no I/O"}
            - {pkg: "os", desc: "the core does no I/O"}
            - {pkg: "sync", desc: "the core is single-threaded"}
            - {pkg: "log", desc: "the core returns what happened; the server logs it"}
            - {pkg: "context", desc: "nothing in the core blocks"}
        raft:
          files: ["**/quorum/raft/*.go", "!$test"]
          list-mode: lax
          allow: ["github.com/kraft-operator/kraft-operator/quorum/raft/internal"]
          deny: [{pkg: "github.com/kraft-operator/kraft-operator", desc: "raft is the standard library and itself"}]
        wire:
          files: ["**/quorum/wire/*.go", "!$test"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/storage", desc: "wire translates; it stores nothing"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "wire translates; it decides nothing"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/transport", desc: "transport uses wire, not the other way round"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "server uses wire, not the other way round"}
        identity: # names, keys and rules are values: others have the files, connections and clocks
          files: ["**/quorum/identity/*.go", "!$test"]
          deny:
            - {pkg: "net$", desc: "identity does no I/O"}
            - {pkg: "os", desc: "identity does no I/O"}
            - {pkg: "sync", desc: "identity holds no state"}
            - {pkg: "log", desc: "who holds keys logs nothing"}
            - {pkg: "context", desc: "nothing in identity blocks"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/storage", desc: "identity knows names and requests"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "identity knows names and requests"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/transport", desc: "transport carries it, not the other way round"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "server uses identity, not the other way round"}
        storage:
          files: ["**/quorum/storage/**/*.go", "**/quorum/storage/*.go", "!$test"]
          deny:
            - {pkg: "net", desc: "storage knows files only"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/wire", desc: "storage knows files only"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/transport", desc: "storage knows files only"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "server uses storage, not the other way round"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "replica uses storage, not the other way round"}
        replica: # what the simulation runs
          files: ["**/quorum/replica/*.go", "**/quorum/state/*.go", "!$test"]
          deny:
            - {pkg: "net", desc: "messages come in and go out as values: the simulation is the network"}
            - {pkg: "sync", desc: "a replica has one owner and no goroutines"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/wire", desc: "a replica speaks raft's types"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/transport", desc: "messages come in and go out as values"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "server uses replica, not the other way round"}
        transport:
          files: ["**/quorum/transport/*.go", "!$test"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/storage", desc: "transport moves frames"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "transport moves frames"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "server uses transport, not the other way round"}
        client:
          files: ["**/quorum/client/*.go", "!$test"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/storage", desc: "a client sees a quorum from outside"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "a client sees a quorum from outside"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "a client sees a quorum from outside"}
        simulation:
          files: ["**/quorum/sim/*.go"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "the simulation drives replicas, without goroutines"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/transport", desc: "the simulation is the network"}
        quorum-side:
          files: ["**/quorum/**/*.go", "**/quorum/*.go"]
          deny:
            - {pkg: "k8s.io", desc: "the quorum binary knows nothing of Kubernetes"}
            - {pkg: "sigs.k8s.io", desc: "the quorum binary knows nothing of Kubernetes"}
            - {pkg: "github.com/kraft-operator/kraft-operator/api", desc: "arrows point from controllers to quorum"}
            - {pkg: "github.com/kraft-operator/kraft-operator/controllers", desc: "arrows point from controllers to quorum"}
        api:
          files: ["**/api/**/*.go", "!$test"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum", desc: "the API is a leaf: others import it"}
            - {pkg: "github.com/kraft-operator/kraft-operator/controllers", desc: "the API is a leaf: others import it"}
            - {pkg: "k8s.io/client-go", desc: "who imports the types wants no client with them"}
        operator-side:
          files: ["**/controllers/*.go", "**/controllers/plan/*.go", "**/controllers/access/*.go", "**/controllers/resources/*.go", "!$test"]
          deny:
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/raft", desc: "speak to a quorum through quorum/client"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/storage", desc: "speak to a quorum through quorum/client"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/replica", desc: "speak to a quorum through quorum/client"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/server", desc: "speak to a quorum through quorum/client"}
        pure-operator:
          files: ["**/controllers/plan/*.go", "**/controllers/access/*.go", "**/controllers/resources/*.go", "!$test"]
          deny:
            - {pkg: "sigs.k8s.io/controller-runtime", desc: "plan and resources read and write nothing"}
            - {pkg: "k8s.io/client-go", desc: "plan and resources read and write nothing"}
            - {pkg: "github.com/kraft-operator/kraft-operator/quorum/client", desc: "plan and resources read and write nothing"}
            - {pkg: "net", desc: "plan and resources read and write nothing"}
            - {pkg: "os", desc: "plan and resources read and write nothing"}
    errcheck:
      exclude-functions:
        - (*strings.Builder).WriteString
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^(fmt\.Print(|f|ln)|print|println)$', msg: "use the logger, or return a string"}
        - {pattern: '^time\.(Now|Since|Until|After|Sleep|NewTimer|NewTicker|AfterFunc)$', msg: "take the clock or the instant as an argument"}
    ginkgolinter:
      forbid-focus-container: true
    gosec:
      # integer widths are checked by tests; seeded randomness is wanted; errcheck says what G104 says; G602 does not see bounds
      excludes: [G104, G115, G404, G602]
    importas:
      no-unaliased: true
      alias:
        - {pkg: k8s.io/api/core/v1, alias: corev1}
        - {pkg: k8s.io/apimachinery/pkg/apis/meta/v1, alias: metav1}
        - {pkg: k8s.io/apimachinery/pkg/api/errors, alias: apierrors}
        - {pkg: sigs.k8s.io/controller-runtime, alias: ctrl}
    nolintlint:
      require-explanation: true
      require-specific: true
    perfsprint: # readability first: only errors without a verb are worth a line
      integer-format: false
      string-format: false
      concat-loop: false
      bool-format: false
    revive:
      rules: # what go vet and staticcheck do not say; no rule about missing comments
        - name: context-as-argument
        - name: dot-imports
          arguments: [{allowed-packages: ["github.com/onsi/ginkgo/v2", "github.com/onsi/gomega"]}]
        - name: error-naming
        - name: error-strings
        - name: indent-error-flow
        - name: import-shadowing
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: unexported-return
        - name: var-naming
          arguments: [[API], []] # Kafka's word is ApiVersions
    staticcheck:
      checks: [all, "-ST*", "-QF*"] # other ways to write the same are not findings
  exclusions:
    generated: strict
    presets: [std-error-handling, common-false-positives]
    rules:
      - {path: '_test\.go', linters: [gosec, unparam, noctx, contextcheck]}
      # a server's context is that of its whole life, and its loop has no caller's to pass on
      - {path: '(^|/)(quorum/server|controllers/podrunner)/', linters: [containedctx, contextcheck]}
      - {path: '_test\.go', text: 'comparing with', linters: [errorlint]} # decoded error codes, and io.EOF as it came
      - {path: 'quorum/(server/fatal|raft/ready)\.go', linters: [errname]} # Fatal reads better, and raft's is released
      # where the real clock enters: everything else takes the instant as an argument
      - {path: '(^|/)(quorum/(server|internal/(admin|memnet|memquorum)|transport|client|cli|storage/vfs)|controllers/(podrunner|quorumtest|kubectl-quorum)|hack)/', text: 'time\.', linters: [forbidigo]}
      - {path: '(^|/)(main|controllers/(observe|metadataquorum_controller))\.go$', text: 'time\.', linters: [forbidigo]}
      - {path: '(^|/)quorum/internal/(backup|testweed)/', text: 'time\.', linters: [forbidigo]}
      - {path: '_test\.go$', text: 'time\.', linters: [forbidigo]}
    warn-unused: true
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false # otherwise one finding hides another on the same line
formatters:
  enable: [gofumpt, gci]
  settings:
    gci:
      custom-order: true
      sections: [standard, default, "prefix(k8s.io,sigs.k8s.io)", localmodule, blank, dot]
