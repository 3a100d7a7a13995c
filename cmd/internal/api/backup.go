package api

import "time"

// BackupPlan configures the backups that a cluster takes itself.
type BackupPlan struct {
	To   string `json:"to"`   // s3://BUCKET/PATH, or a directory that all nodes share
	Keep int    `json:"keep"` // 0 keeps all backups
	// EverySeconds is the interval between the snapshots with which new backups begin.
	EverySeconds       int64 `json:"every_seconds"`
	VerifyEverySeconds int64 `json:"verify_every_seconds"`
	// PointInTime also stores every change between the snapshots.
	PointInTime bool `json:"point_in_time"`
	BackupEncryption
	S3 BackupStore `json:"s3,omitzero"`
}

// DefaultBackupPlan returns the values of the fields that a cluster's first request omits.
func DefaultBackupPlan() BackupPlan {
	const day = 24 * 60 * 60
	return BackupPlan{Keep: 7, EverySeconds: day, VerifyEverySeconds: day, PointInTime: true}
}

// BackupEncryption says how a backup is encrypted.
type BackupEncryption struct {
	EncryptTo []string `json:"encrypt_to,omitempty"` // age public keys
	// Unencrypted allows an unencrypted backup of a cluster that encrypts its own files.
	Unencrypted bool `json:"unencrypted,omitempty"`
}

// BackupStore configures the access to S3. Empty fields come from each node's environment. No
// response contains the CA or the keys.
type BackupStore struct {
	Endpoint  string `json:"endpoint,omitempty"`
	Region    string `json:"region,omitempty"`
	CA        string `json:"ca,omitempty"` // PEM
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
}

// The states of a cluster's automatic backups.
const (
	BackupOff      = "off"
	BackupStarting = "starting" // the current backup is not complete and verified yet
	BackupRunning  = "running"
	BackupFailing  = "failing"
	BackupPaused   = "paused"  // the cluster was restored, and has not gone live
	BackupStandby  = "standby" // the cluster is not the primary
)

// HeldReason says why a restored cluster does not act outside itself.
const HeldReason = "this cluster was restored from a backup, and its original may still run: if it does not, run understudy go-live"

// BackupStatus is the state of a cluster's automatic backups.
type BackupStatus struct {
	State  string      `json:"state"`
	Plan   *BackupPlan `json:"plan,omitempty"`
	Node   string      `json:"node,omitempty"`   // the node that takes the backups
	Backup string      `json:"backup,omitempty"` // the ID of the current backup
	Until  time.Time   `json:"until,omitzero"`   // its recovery point
	// Overdue is set if the recovery point is older than the plan allows.
	Overdue bool   `json:"overdue,omitempty"`
	Error   string `json:"error,omitempty"` // why the backup fails
	// Verified is when all backups were last read, and Damaged has the first fault of each damaged
	// one.
	Verified    time.Time `json:"verified,omitzero"`
	Damaged     []string  `json:"damaged,omitempty"`
	VerifyError string    `json:"verify_error,omitempty"` // why the backups cannot be verified
	// Progress describes the snapshot that is being copied or verified, with the remaining time.
	Progress string `json:"progress,omitempty"`
}

// BackupAccepted is the response to a new BackupPlan.
type BackupAccepted struct {
	Warnings []string `json:"warnings,omitempty"`
}

// BackupReceipt confirms that a downloaded backup is stored.
type BackupReceipt struct {
	Cluster string    `json:"cluster"`
	Until   time.Time `json:"until"` // the backup's recovery point
}

// BackupFile is a file of the cluster's automatic backups.
type BackupFile struct {
	Name     string    `json:"name"` // BACKUP/FILE
	Bytes    int64     `json:"bytes"`
	Written  time.Time `json:"written"`
	Archived bool      `json:"archived,omitempty"` // its storage class may not be readable
	Fault    string    `json:"fault,omitempty"`    // why it cannot be examined
}
