package api

// Shovel is a row of /api/shovels, with RabbitMQ's fields.
type Shovel struct {
	Name      string `json:"name"`
	Vhost     string `json:"vhost"`
	Type      string `json:"type"` // always "dynamic"
	Node      string `json:"node"` // the node that runs the shovel, "" for none
	State     string `json:"state"`
	Reason    string `json:"reason,omitempty"` // why the shovel is not running
	Timestamp string `json:"timestamp"`        // when the state last changed

	SourceProtocol         string `json:"src_protocol,omitempty"`
	SourceURI              string `json:"src_uri,omitempty"`
	SourceQueue            string `json:"src_queue,omitempty"`
	SourceExchange         string `json:"src_exchange,omitempty"`
	SourceExchangeKey      string `json:"src_exchange_key,omitempty"`
	SourceAddress          string `json:"src_address,omitempty"`
	DestinationProtocol    string `json:"dest_protocol,omitempty"`
	DestinationURI         string `json:"dest_uri,omitempty"`
	DestinationQueue       string `json:"dest_queue,omitempty"`
	DestinationExchange    string `json:"dest_exchange,omitempty"`
	DestinationExchangeKey string `json:"dest_exchange_key,omitempty"`
	DestinationAddress     string `json:"dest_address,omitempty"`

	Forwarded int64 `json:"forwarded"`
	Pending   int64 `json:"pending"`   // published, and not confirmed yet
	Remaining any   `json:"remaining"` // messages, or "unlimited"
}

// FederationLink is a row of /api/federation-links, with RabbitMQ's fields.
type FederationLink struct {
	ID        string `json:"id"`
	Node      string `json:"node"`
	Vhost     string `json:"vhost"`
	Type      string `json:"type"` // exchange or queue
	Upstream  string `json:"upstream"`
	URI       string `json:"uri"`
	Status    string `json:"status"`
	Error     string `json:"error,omitempty"`
	Timestamp string `json:"timestamp"`

	Exchange         string `json:"exchange,omitempty"`
	UpstreamExchange string `json:"upstream_exchange,omitempty"`
	Queue            string `json:"queue,omitempty"`
	UpstreamQueue    string `json:"upstream_queue,omitempty"`

	Forwarded int64 `json:"forwarded"`
}
