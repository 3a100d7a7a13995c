package api

// The causes of the start of a node's message history.
const (
	HistoryCutByHours    = "history-hours" // the history has its full age
	HistoryCutByBytes    = "history-bytes" // the history has reached its configured size
	HistoryCutByDisk     = "disk"          // the disk has no more space to spare
	HistoryCutBySnapshot = "snapshot"      // the node's replica began there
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
		HistoryCutByOff:      "A value of 0 for history-hours or history-bytes turns the history off. Search a backup for that time.",
	}[cause]
}
