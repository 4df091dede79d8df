package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// BackupNodeID is the node ID with which the backup follows the quorum as an observer.
const BackupNodeID int32 = 9999

// ConditionBackedUp is True while the newest restorable time is less than three minutes old and the
// backup reports no problem, or while it has all records of a hibernated quorum. It is absent without
// spec.backup. Ready does not depend on it.
const ConditionBackedUp = "BackedUp"

// Reasons of ConditionBackedUp. The backup's Pod reports the others: see status.Backup in quorum/status.
const (
	// ReasonBackupNotRunning means that the backup's Pod is missing, cannot start or does not respond.
	ReasonBackupNotRunning = "NotRunning"
	// ReasonBackupComplete means that the quorum is hibernated, and the backup has all its records.
	ReasonBackupComplete = "Complete"
	// ReasonBackupIncomplete means that the quorum is hibernated, and its last records are only on the PVCs.
	ReasonBackupIncomplete = "Incomplete"
)

// Reasons of Ready, Reconciling and Stalled that concern spec.restore.
const (
	ReasonRestoring      = "Restoring"      // the first voter's PVC is being restored
	ReasonRestoreFailed  = "RestoreFailed"  // the message has the cause; the operator retries
	ReasonRestoreExpired = "RestoreExpired" // restore.validUntil has passed, and there are no PVCs
	ReasonNotRestored    = "NotRestored"    // the quorum's data is not from the point that spec.restore names

	// ReasonBackupNotRestored means that a new quorum does not start empty, because the location of
	// spec.backup holds a backup.
	ReasonBackupNotRestored = "BackupNotRestored"
	// ReasonBackupNotChecked means that a new quorum does not start, because the operator cannot tell
	// whether that location holds a backup.
	ReasonBackupNotChecked = "BackupNotChecked"
)

// BackupLocation says where backups are stored, and how to access them.
// +kubebuilder:validation:XValidation:rule="self.url.startsWith('file:') == has(self.claimName)",message="a file:/// URL needs claimName, and an s3:// URL must not have it"
// +kubebuilder:validation:XValidation:rule="self.url.startsWith('s3:') || !(has(self.endpoint) || has(self.region) || has(self.addressing) || has(self.secretName))",message="endpoint, region, addressing and secretName need an s3:// URL"
// +kubebuilder:validation:XValidation:rule="!self.url.contains('..')",message="the URL must not contain .."
type BackupLocation struct {
	// URL is s3://BUCKET/PREFIX, or file:///PATH within the PVC claimName. Give each quorum its own.
	// +kubebuilder:validation:MaxLength=512
	// +kubebuilder:validation:Pattern=`^(s3://[^/\s$]+(/[^\s$]*)?|file:///[^\s$]*)$`
	// +kubebuilder:validation:XValidation:rule="!self.matches('^s3://([^/]*|[^/]*:.*)@') || oldSelf.hasValue() && oldSelf.value() == self",optionalOldSelf=true,message="must not contain credentials: put them in the Secret that secretName names"
	URL string `json:"url"`
	// Endpoint is the S3 server, such as https://s3.example.com. Default: Amazon S3.
	// +optional
	// +kubebuilder:validation:MaxLength=300
	// +kubebuilder:validation:Pattern=`^https?://[^/\s@$]+/?$`
	Endpoint *string `json:"endpoint,omitempty"`
	// Region is the bucket's region. Default: the S3 server is asked.
	// +optional
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9_-]{1,64}$`
	Region *string `json:"region,omitempty"`
	// Addressing is Path for HOST/BUCKET, or VirtualHosted for BUCKET.HOST. Default: Auto.
	// +optional
	Addressing *Addressing `json:"addressing,omitempty"`
	// SecretName names a Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally
	// AWS_SESSION_TOKEN and ca.crt (the endpoint's CA). Changed credentials are read without a restart.
	// With workload identity, omit it or give only ca.crt.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	SecretName *string `json:"secretName,omitempty"`
	// EncryptionSecretName names a Secret whose key `keys` has one encryption key on each line: 32 bytes
	// in base64. The first one encrypts. Keep a copy outside the cluster. Default: no encryption.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	EncryptionSecretName *string `json:"encryptionSecretName,omitempty"`
	// ServiceAccountAnnotations configure AWS workload identity. The operator puts them on the ServiceAccount
	// NAME-backup, or for restore.from on NAME-restore.
	// +optional
	// +kubebuilder:validation:MaxProperties=16
	ServiceAccountAnnotations map[string]string `json:"serviceAccountAnnotations,omitempty"`
	// ClaimName names an existing PVC that holds a file:/// URL.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	ClaimName *string `json:"claimName,omitempty"`
}

// Addressing says how a request to an S3 server names the bucket.
// +kubebuilder:validation:Enum=Auto;Path;VirtualHosted
type Addressing string

// The values of addressing.
const (
	AddressingAuto          Addressing = "Auto"
	AddressingPath          Addressing = "Path"
	AddressingVirtualHosted Addressing = "VirtualHosted"
)

// BackupSpec configures a continuous backup. A change restarts only the backup's Pod.
// +kubebuilder:validation:XValidation:rule="!has(self.serverSideEncryption) || self.url.startsWith('s3:')",message="serverSideEncryption needs an s3:// URL"
// +kubebuilder:validation:XValidation:rule="!has(self.kmsKeyID) || has(self.serverSideEncryption) && self.serverSideEncryption == 'aws:kms'",message="kmsKeyID needs serverSideEncryption: aws:kms"
type BackupSpec struct {
	BackupLocation `json:",inline"`
	// Interval is how often new records are stored, from 1s to 1m. Default: 5s.
	// +optional
	// +kubebuilder:validation:XValidation:rule="duration(self) >= duration('1s') && duration(self) <= duration('1m')",message="must be from 1s to 1m"
	Interval *Duration `json:"interval,omitempty"`
	// Retention is how far back a restore must be able to reach. 0s deletes nothing. Default: 336h.
	// +optional
	// +kubebuilder:validation:XValidation:rule="!self.contains('d') && !self.contains('w') && duration(self) >= duration('0s')",message="must be in hours, such as 720h for 30 days, or 0s"
	Retention *Duration `json:"retention,omitempty"`
	// ServerSideEncryption is requested with every upload.
	// +optional
	// +kubebuilder:validation:Enum=AES256;"aws:kms"
	ServerSideEncryption *string `json:"serverSideEncryption,omitempty"`
	// KMSKeyID is the key for aws:kms.
	// +optional
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9:/_-]{1,256}$`
	KMSKeyID *string `json:"kmsKeyID,omitempty"`
	// PodTemplate is a partial template for the backup's Pod, in the same form as spec.podTemplate.
	// Default: the imagePullSecrets, nodeSelector, tolerations and securityContext of spec.podTemplate.
	// +optional
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:validation:Type=object
	// +kubebuilder:pruning:PreserveUnknownFields
	PodTemplate *runtime.RawExtension `json:"podTemplate,omitempty"`
}

// IfEmptyPolicy says what a restore does if the location holds no object at all.
// +kubebuilder:validation:Enum=Fail;StartEmpty
type IfEmptyPolicy string

// The values of restore.ifEmpty.
const (
	IfEmptyFail       IfEmptyPolicy = "Fail"
	IfEmptyStartEmpty IfEmptyPolicy = "StartEmpty"
)

// RestoreSpec creates a quorum from a backup.
// +kubebuilder:validation:XValidation:rule="!(has(self.toTime) && has(self.toOffset))",message="set only one of toTime and toOffset"
// +kubebuilder:validation:XValidation:rule="!has(self.ifEmpty) || self.ifEmpty == 'Fail' || !(has(self.history) || has(self.toTime) || has(self.toOffset))",message="ifEmpty: StartEmpty cannot be combined with history, toTime or toOffset"
type RestoreSpec struct {
	// From is the location to restore. Default: that of spec.backup. Without from and history, only a
	// backup of a quorum with this namespace and name is restored, and only once it is no longer written.
	// +optional
	From *BackupLocation `json:"from,omitempty"`
	// History selects a history if the location holds several, as `quorum backup list` shows them.
	// +optional
	// +kubebuilder:validation:Pattern=`^[^/\s$]{3,256}$`
	History *string `json:"history,omitempty"`
	// ToTime restores the state at that time. Default: the latest state.
	// +optional
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="self.matches('^[0-9-]{10}T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.,][0-9]+)?(Z|[+-]([01][0-9]|2[0-4]):([0-5][0-9]|60))$') && !format.date().validate(self.substring(0, 10)).hasValue() || oldSelf.hasValue() && oldSelf.value() == self",optionalOldSelf=true,message="must be a time such as 2026-12-31T23:00:00Z or 2026-12-31T23:00:00+01:00"
	ToTime *metav1.Time `json:"toTime,omitempty"`
	// ToOffset restores all records before that offset.
	// +optional
	// +kubebuilder:validation:Minimum=1
	ToOffset *int64 `json:"toOffset,omitempty"`
	// IfEmpty says what to do if the location holds no object at all: Fail, or StartEmpty, which
	// creates an empty quorum. Use StartEmpty only for the first deployment, and change it to Fail
	// once BackedUp is True. Otherwise a wrong location gives you an empty quorum after a disaster.
	// Default: Fail.
	// +optional
	IfEmpty *IfEmptyPolicy `json:"ifEmpty,omitempty"`
	// ValidUntil is the time after which no restore starts. It keeps a forgotten manifest from restoring
	// an old point after a later disaster. It is required if spec.backup is set together with from,
	// history, toTime or toOffset.
	// +optional
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="self.matches('^[0-9-]{10}T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.,][0-9]+)?(Z|[+-]([01][0-9]|2[0-4]):([0-5][0-9]|60))$') && !format.date().validate(self.substring(0, 10)).hasValue() || oldSelf.hasValue() && oldSelf.value() == self",optionalOldSelf=true,message="must be a time such as 2026-12-31T23:00:00Z or 2026-12-31T23:00:00+01:00"
	ValidUntil *metav1.Time `json:"validUntil,omitempty"`
}

// BackupStatus says what the backup can restore.
type BackupStatus struct {
	// Location is where the backup is stored.
	// +optional
	Location string `json:"location,omitempty"`
	// History is the name of this quorum's history in the location.
	History string `json:"history"`
	// Offset is the end of the backup: all records before it are stored.
	Offset int64 `json:"offset"`
	// CommittedOffset is the end of the quorum's committed records.
	// +optional
	CommittedOffset int64 `json:"committedOffset,omitempty"`
	// Time is when the backup reached that offset. It does not advance while nothing is appended.
	// +optional
	Time *metav1.Time `json:"time,omitempty"`
	// OldestTime is the oldest time in this history that can be restored.
	// +optional
	OldestTime *metav1.Time `json:"oldestTime,omitempty"`
	// VerifiedTime is when the backup was last restored and compared.
	// +optional
	VerifiedTime *metav1.Time `json:"verifiedTime,omitempty"`
}

// RestoreStatus says from which backup the quorum was created.
type RestoreStatus struct {
	// History is the history that was restored.
	History string `json:"history"`
	// Time is the time of the restored state.
	// +optional
	Time *metav1.Time `json:"time,omitempty"`
	// Offset is the end of the restored records.
	Offset int64 `json:"offset"`
	// NextOffset is where the log continued. The offsets in between are never used.
	NextOffset int64 `json:"nextOffset"`
}
