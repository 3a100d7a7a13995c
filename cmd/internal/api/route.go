package api

// Route is the answer of POST /api/exchanges/VHOST/NAME/route: how a message would go that was
// published there now. Its body is that of a publish.
type Route struct {
	Queues    []string  `json:"queues"`
	Exchanges []string  `json:"exchanges"` // that it comes by, in this order
	Bindings  []Binding `json:"bindings"`  // by which it does
	// Alternates are exchanges that lead it nowhere, each with its alternate exchange, which gets it
	// then.
	Alternates map[string]string `json:"alternates"`
	Delayed    []string          `json:"delayed"`   // exchanges that hold it back first
	ByChance   bool              `json:"by_chance"` // an exchange chooses: the next message may go another way
}
