package api

import "encoding/json"

// Definitions are RabbitMQ's: what a cluster has but for its messages. Those of one vhost have
// neither users nor vhosts nor permissions.
type Definitions struct {
	RabbitVersion   string `json:"rabbit_version,omitempty"`
	RabbitMQVersion string `json:"rabbitmq_version,omitempty"`
	ProductName     string `json:"product_name,omitempty"`
	ProductVersion  string `json:"product_version,omitempty"`
	Format          string `json:"rabbitmq_definition_format,omitempty"` // cluster or single_virtual_host
	// that the exporting program reads; absent before level 3
	FeatureLevel     uint64            `json:"understudy_feature_level,omitempty"`
	Users            []DefinedUser     `json:"users,omitzero"`
	Vhosts           []DefinedVhost    `json:"vhosts,omitzero"`
	Permissions      []Permission      `json:"permissions,omitzero"`
	TopicPermissions []TopicPermission `json:"topic_permissions,omitzero"`
	Parameters       []Parameter       `json:"parameters"`
	GlobalParameters []GlobalParameter `json:"global_parameters,omitzero"`
	Policies         []DefinedPolicy   `json:"policies"`
	Queues           []DefinedQueue    `json:"queues"`
	Exchanges        []DefinedExchange `json:"exchanges"`
	Bindings         []DefinedBinding  `json:"bindings"`
}

// Imported answers an import of definitions that has left something out.
type Imported struct {
	LeftOut []string `json:"left_out"` // what, where it is in the file, and why
}

// ImportPreview answers an import with ?dry-run=true: what it would do.
type ImportPreview struct {
	Made    []Defined `json:"made"`     // that is not there
	Changed []Defined `json:"changed"`  // that is there and would become another
	Left    int       `json:"left"`     // things that are there and would stay as they are
	LeftOut []string  `json:"left_out"` // as in Imported
}

// Defined names a thing of a definitions file.
type Defined struct {
	Kind  string `json:"kind"` // user, vhost, permission, policy, queue, ...
	Vhost string `json:"vhost,omitempty"`
	Name  string `json:"name"`
}

// DefinedUser is a user.
type DefinedUser struct {
	NewUser
	Limits map[string]int `json:"limits"` // max-connections, max-channels
}

// DefinedVhost is a vhost.
type DefinedVhost struct {
	Name             string    `json:"name"`
	Description      *string   `json:"description,omitempty"`
	Tags             *Tags     `json:"tags,omitempty"`
	DefaultQueueType *string   `json:"default_queue_type,omitempty"`
	Protected        *bool     `json:"protected_from_deletion,omitempty"`
	Tracing          *bool     `json:"tracing,omitempty"`
	Fragments        *int      `json:"fragments,omitempty"`
	Metadata         *NewVhost `json:"metadata,omitempty"` // says the same again
}

// New is the vhost as a call of the API would put it.
func (v *DefinedVhost) New() NewVhost {
	n := NewVhost{
		Description:      v.Description,
		Tags:             v.Tags,
		DefaultQueueType: v.DefaultQueueType,
		Protected:        v.Protected,
		Fragments:        v.Fragments,
	}
	n.SetTracing(v.Tracing)
	if m := v.Metadata; m != nil {
		if n.Description == nil {
			n.Description = m.Description
		}
		if n.Tags == nil {
			n.Tags = m.Tags
		}
		if n.DefaultQueueType == nil {
			n.DefaultQueueType = m.DefaultQueueType
		}
		if n.Protected == nil {
			n.Protected = m.Protected
		}
		if n.Fragments == nil {
			n.Fragments = m.Fragments
		}
	}
	return n
}

// Parameter is a runtime parameter of a vhost. There are vhost-limits (name limits) and
// operator_policy.
type Parameter struct {
	Component string          `json:"component"`
	Vhost     string          `json:"vhost"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
	Exact     *Exact          `json:"exact,omitempty"`
}

// The components of parameters that there are.
const (
	ComponentLimits         = "vhost-limits"
	ComponentOperatorPolicy = "operator_policy"
	ParameterLimits         = "limits" // the name of the one of ComponentLimits
)

// NewParameter is the body of PUT /api/parameters/COMPONENT/VHOST/NAME.
type NewParameter struct {
	Value json.RawMessage `json:"value"`
}

// DefinedPolicy is a policy.
type DefinedPolicy struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
	NewPolicy
	Exact *Exact `json:"exact,omitempty"`
}

// DefinedQueue is a queue.
type DefinedQueue struct {
	Name       string                     `json:"name"`
	Vhost      string                     `json:"vhost"`
	Durable    Bool                       `json:"durable"`
	AutoDelete Bool                       `json:"auto_delete"`
	Arguments  map[string]json.RawMessage `json:"arguments"`
	Type       string                     `json:"type,omitempty"` // as the argument x-queue-type
	Exact      *Exact                     `json:"exact,omitempty"`
}

// DefinedExchange is an exchange.
type DefinedExchange struct {
	Name       string                     `json:"name"`
	Vhost      string                     `json:"vhost"`
	Type       string                     `json:"type"`
	Durable    Bool                       `json:"durable"`
	AutoDelete Bool                       `json:"auto_delete"`
	Internal   Bool                       `json:"internal"`
	Arguments  map[string]json.RawMessage `json:"arguments"`
	Exact      *Exact                     `json:"exact,omitempty"`
}

// DefinedBinding is a binding.
type DefinedBinding struct {
	Source          string                     `json:"source"`
	Vhost           string                     `json:"vhost"`
	Destination     string                     `json:"destination"`
	DestinationType string                     `json:"destination_type"` // queue or exchange
	RoutingKey      string                     `json:"routing_key"`
	Arguments       map[string]json.RawMessage `json:"arguments"`
	Exact           *Exact                     `json:"exact,omitempty"`
}

// Exact holds the parts of an exported entry that RabbitMQ's fields cannot carry. Bytes are base64.
type Exact struct {
	Legacy      bool   `json:"legacy,omitempty"` // an earlier version accepted the entry; a new one like it is refused
	Name        []byte `json:"name,omitempty"`
	Source      []byte `json:"source,omitempty"`
	Destination []byte `json:"destination,omitempty"`
	RoutingKey  []byte `json:"routing_key,omitempty"`
	Arguments   []byte `json:"arguments,omitempty"` // a field table
	Owner       string `json:"owner,omitempty"`     // the user whose permissions a bridge has
	Digest      string `json:"digest,omitempty"`    // of the value that the owner set
}
