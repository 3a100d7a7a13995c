package api

// Protection is /api/link/protection: what the loss of the primary's site would cost now.
type Protection struct {
	// Protected reports that Standby could take over, and that Gaps is empty.
	Protected bool   `json:"protected"`
	Summary   string `json:"summary"`
	// Gaps has a sentence for each reason why the deployment is not protected.
	Gaps []string `json:"gaps"`
	// Standby is the cluster whose promotion the answer assumes, as in Replication.Name, and Site its setting site-name.
	// A standby answers for itself.
	Standby string `json:"standby,omitempty"`
	Site    string `json:"site,omitempty"`
	// Automatic reports that the standby would take over without an operator.
	Automatic bool        `json:"automatic"`
	Vhosts    []VhostLoss `json:"vhosts"`
	// Connections is null if it is unknown, or there is no standby.
	Connections *PlanConnections `json:"connections"`
	BackupAge   *float64         `json:"backup_age_seconds"` // null if no backup is known
	// LastPromotion says when this cluster became the primary, and what that cost.
	LastPromotion string `json:"last_promotion,omitempty"`
}

// VhostLoss is the possible loss of one vhost.
type VhostLoss struct {
	VhostMode
	// Loss bounds the loss to the messages that were confirmed in the last Loss seconds. It is null if any may be lost.
	Loss *float64 `json:"loss_seconds"`
}
