package api

import "encoding/json"

// Definitions is RabbitMQ's export format: everything in a cluster except messages. The export of a
// single vhost has no users, vhosts or permissions.
type Definitions struct {
	RabbitVersion   string `json:"rabbit_version,omitempty"`
	RabbitMQVersion string `json:"rabbitmq_version,omitempty"`
	ProductName     string `json:"product_name,omitempty"`
	ProductVersion  string `json:"product_version,omitempty"`
	Format          string `json:"rabbitmq_definition_format,omitempty"` // cluster or single_virtual_host
	// FeatureLevel is the level that the exporting program supports; absent before version 0.3.0.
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

// Imported is the response to an import of definitions that skipped some entries or keys.
type Imported struct {
	LeftOut []string `json:"left_out"` // each skipped entry, with its place in the file and the reason
}

// ImportPreview is the response to an import with ?dry-run=true.
type ImportPreview struct {
	Made    []Defined `json:"made"`     // objects that the import would create
	Changed []Defined `json:"changed"`  // existing objects that it would change
	Left    int       `json:"left"`     // the number of existing objects that would stay unchanged
	LeftOut []string  `json:"left_out"` // as in Imported
}

// Defined identifies an object in a definitions file.
type Defined struct {
	Kind  string `json:"kind"` // user, vhost, permission, policy, queue, ...
	Vhost string `json:"vhost,omitempty"`
	Name  string `json:"name"`
	// EndsLogins marks a user whose password or tags the import replaces.
	EndsLogins bool `json:"ends_logins,omitempty"`
}

// DefinedUser is a user in a definitions file.
type DefinedUser struct {
	NewUser
	Limits map[string]int `json:"limits"` // max-connections, max-channels
}

// DefinedVhost is a vhost in a definitions file.
type DefinedVhost struct {
	Name             string    `json:"name"`
	Description      *string   `json:"description,omitempty"`
	Tags             *Tags     `json:"tags,omitempty"`
	DefaultQueueType *string   `json:"default_queue_type,omitempty"`
	Protected        *bool     `json:"protected_from_deletion,omitempty"`
	Tracing          *bool     `json:"tracing,omitempty"`
	Fragments        *int      `json:"fragments,omitempty"`
	Metadata         *NewVhost `json:"metadata,omitempty"` // repeats the fields above in nested form
}

// New returns the body of the PUT request that would create the vhost.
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

// Parameter is a runtime parameter of a vhost, such as its limits, an operator policy or a shovel.
type Parameter struct {
	Component string          `json:"component"`
	Vhost     string          `json:"vhost"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
	Exact     *Exact          `json:"exact,omitempty"`
}

// The components of the parameters for limits and operator policies.
const (
	ComponentLimits         = "vhost-limits"
	ComponentOperatorPolicy = "operator_policy"
	ParameterLimits         = "limits" // the name of the only parameter of ComponentLimits
)

// NewParameter is the body of PUT /api/parameters/COMPONENT/VHOST/NAME.
type NewParameter struct {
	Value json.RawMessage `json:"value"`
}

// DefinedPolicy is a policy in a definitions file.
type DefinedPolicy struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
	NewPolicy
	Exact *Exact `json:"exact,omitempty"`
}

// DefinedQueue is a queue in a definitions file.
type DefinedQueue struct {
	Name       string                     `json:"name"`
	Vhost      string                     `json:"vhost"`
	Durable    Bool                       `json:"durable"`
	AutoDelete Bool                       `json:"auto_delete"`
	Arguments  map[string]json.RawMessage `json:"arguments"`
	Type       string                     `json:"type,omitempty"` // as the argument x-queue-type, except that "classic" has no effect
	Exact      *Exact                     `json:"exact,omitempty"`
}

// DefinedExchange is an exchange in a definitions file.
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

// DefinedBinding is a binding in a definitions file.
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
	Digest      string `json:"digest,omitempty"`    // a hash of the value that the owner set

	// These fields preserve which binding of a hashing exchange gets which keys.
	Hashing  string `json:"hashing,omitempty"`         // the exchange's method: rabbitmq, rendezvous or rendezvous-by-id
	Position uint64 `json:"position,omitempty,string"` // of a binding
}

// RulesParameter is the global parameter in which a cluster stores its rules: the settings that travel with its data. Its value is
// an object with their names and values.
const RulesParameter = "cluster-rules"
