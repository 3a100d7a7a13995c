package api

// HistoryReach says how far back a node can search the messages of all vhosts of which it has a
// replica.
type HistoryReach struct {
	// Seconds is the reach. It equals WindowSeconds if nothing within that time is missing.
	Seconds       float64 `json:"seconds"`
	WindowSeconds float64 `json:"window_seconds"`   // the setting history-hours; 0 if the history is off
	Cause         string  `json:"cause,omitempty"`  // why Seconds is less, or the history is off
	Remedy        string  `json:"remedy,omitempty"` // HistoryRemedy of Cause
	Bytes         int64   `json:"bytes"`            // the disk space that the history uses
	LimitBytes    int64   `json:"limit_bytes"`      // the space that it may use at present
}

// The causes of the start of a node's message history.
const (
	HistoryCutByHours    = "history-hours" // the history has its full age
	HistoryCutByBytes    = "history-bytes" // the history has reached its configured size
	HistoryCutByDisk     = "disk"          // the disk has no more space to spare
	HistoryCutBySnapshot = "snapshot"      // the node's replica began there
	HistoryCutByErasure  = "erasure"       // an administrator has erased the earlier history
	HistoryCutByOff      = "off"           // the history is turned off, or was until then
)

// HistoryRemedy returns a sentence that explains a cause of the history's start, and names the
// remedy. It returns "" for an unknown cause.
func HistoryRemedy(cause string) string {
	return map[string]string{
		HistoryCutByHours: "Older events have passed history-hours. Raise that setting to keep more, or search a backup.",
		HistoryCutByBytes: "The traffic of all vhosts has filled history-bytes. Raise that setting, or remove it to use the spare disk space.",
		HistoryCutByDisk: "The traffic of all vhosts has filled the disk space that the node can spare. " +
			"Enlarge the disk, or set history-bytes to use more than half of that space.",
		HistoryCutBySnapshot: "The node received its copy of the data then. Search a backup for earlier events.",
		HistoryCutByErasure:  "An administrator ran understudy erase then. Search a backup for earlier events.",
		HistoryCutByOff:      "A value of 0 for history-hours or history-bytes turns the history off. Search a backup for that time.",
	}[cause]
}
