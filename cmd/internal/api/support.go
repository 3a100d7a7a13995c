package api

// ProfileSecondsMax limits the duration of the CPU profile in a SupportReport.
const ProfileSecondsMax = 20

// SupportIndex is /api/support: the nodes from which the answering node can get a SupportReport.
type SupportIndex struct {
	Cluster string   `json:"cluster"`
	Nodes   []uint64 `json:"nodes"`
	// Keys are the fingerprints of this site's public keys for pairing. They identify the site.
	Keys []string `json:"keys,omitempty"`
	// Paired are the nodes of the paired site.
	Paired []PairNode `json:"paired,omitempty"`
	// Replicates reports whether the cluster is known to have a standby or a primary.
	Replicates bool `json:"replicates"`
}

// SupportReport is one node's part of a support bundle. It has no secrets and no message bodies.
type SupportReport struct {
	Version string        `json:"version"`
	Role    string        `json:"role"` // of the node's cluster
	Files   []SupportFile `json:"files"`
}

// SupportFile is a file of a SupportReport.
type SupportFile struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Data        []byte `json:"data,omitempty"`
	Missing     string `json:"missing,omitempty"` // why there is no data
}
