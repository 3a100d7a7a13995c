package api

// Route is the response of POST /api/exchanges/VHOST/NAME/route: the path that a message would take
// if it were published now. The request has the same body as a publish.
type Route struct {
	Queues    []string  `json:"queues"`
	Exchanges []string  `json:"exchanges"` // the exchanges that the message passes, in order
	Bindings  []Binding `json:"bindings"`  // the bindings that match
	// Alternates maps each exchange that cannot route the message to its alternate exchange.
	Alternates map[string]string `json:"alternates"`
	Delayed    []string          `json:"delayed"`   // the exchanges that delay the message
	ByChance   bool              `json:"by_chance"` // an exchange routes at random, so the next message may differ
}
