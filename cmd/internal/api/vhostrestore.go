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

	// InPlace gives the caller no permissions. The vhost gets those in Grants, or those of the vhost that it replaces.
	InPlace bool         `json:"in_place,omitempty"`
	Grants  []VhostGrant `json:"grants,omitempty"`
	// Replaces is the id of the vhost that a later VhostReplacement is to delete.
	Replaces string `json:"replaces,omitempty"`
}

// VhostGrant has a user's permissions in the vhost of a backup.
type VhostGrant struct {
	Permission
	Topics []TopicPermission `json:"topics,omitempty"`
	// Created tells the user from a later one of the same name, who gets nothing.
	Created uint64 `json:"created"`
}

// VhostReplacement deletes a vhost, and gives its name and its permissions to a completely restored one.
type VhostReplacement struct {
	ID       string `json:"id"`       // of the restored vhost
	Replaces string `json:"replaces"` // the id of the vhost whose deletion the operator has confirmed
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
