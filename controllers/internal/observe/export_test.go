package observe

// The tests in package observe_test follow single reads into the later phases, which this package cannot import.
// They get those reads here.

type (
	Scope       = scope
	EventReader = eventReader
)

var (
	Appending = appending
	Trouble   = trouble
	ReaderOf  = readerOf

	BuildBackupPod        = (*Reader).buildBackupPod
	ObserveBackup         = (*Reader).observeBackup
	ObserveBackupProgress = (*Reader).observeBackupProgress
	ObserveFreeNodes      = (*Reader).observeFreeNodes
	ObserveOwnedSecrets   = (*Reader).observeOwnedSecrets
	ObserveRecoveries     = (*Reader).observeRecoveries
	ObserveShared         = (*Reader).observeShared
	ObserveWarnings       = (*Reader).observeWarnings
	ResolveImage          = (*scope).resolveImage
	SecurityFact          = securityFact
)
