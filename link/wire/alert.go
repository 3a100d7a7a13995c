package wire

// Alert is a node's worst health problem, which heartbeats carry to the other cluster. It is for
// operators only, and no decision depends on it.
type Alert struct {
	Node   string `json:"node"`
	ID     string `json:"id"`
	What   string `json:"what"`
	Remedy string `json:"remedy"`
}
