package api

// NewVhostRestore begins the restore of a vhost from a backup. The caller reads the backup, and sends
// its contents as VhostRestorePart requests.
type NewVhostRestore struct {
	// ID is the new vhost's UUID. The caller chooses it, so that it can repeat a request.
	ID               string `json:"id"`
	Description      string `json:"description,omitempty"`
	Tags             Tags   `json:"tags,omitempty"`
	DefaultQueueType string `json:"default_queue_type,omitempty"`
	DryRun           bool   `json:"dry_run,omitempty"` // only check that the restore could begin
}

// VhostRestorePart has the next items of a restore, such as declares and messages.
type VhostRestorePart struct {
	ID    string `json:"id"`
	First uint64 `json:"first"` // the number of items before these
	Items []byte `json:"items"`
}

// VhostRestoreProgress answers a VhostRestorePart. The cluster may accept only a part's first items.
type VhostRestoreProgress struct {
	Items uint64 `json:"items"` // the number of items that the incomplete vhost has
	Done  bool   `json:"done"`  // the vhost is complete, and serves clients
}
