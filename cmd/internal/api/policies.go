package api

import (
	"encoding/json"
	"maps"
	"slices"
)

// Policy is one row of /api/policies and /api/operator-policies.
type Policy struct {
	Vhost      string         `json:"vhost"`
	Name       string         `json:"name"`
	Pattern    string         `json:"pattern"`
	ApplyTo    string         `json:"apply-to"`
	Definition map[string]any `json:"definition"`
	Priority   int64          `json:"priority"`
}

// NewPolicy is the body of PUT /api/policies/VHOST/NAME. Numbers of the definition are kept as they
// are written, so that big integers stay exact.
type NewPolicy struct {
	Pattern    *string                    `json:"pattern"`
	Definition map[string]json.RawMessage `json:"definition"`
	ApplyTo    string                     `json:"apply-to,omitempty"` // "" means "all"
	Priority   int64                      `json:"priority"`           // never omitted: RabbitMQ requires it in definitions
}

// VhostLimits is one row of /api/vhost-limits. Value has those of VhostLimitNames that are set.
type VhostLimits struct {
	Vhost string           `json:"vhost"`
	Value map[string]int64 `json:"value"`
}

// WithoutBudget returns those of a vhost's encoded limits that RabbitMQ has too, or nil if only others are set.
func WithoutBudget(encoded json.RawMessage) json.RawMessage {
	var limits map[string]json.RawMessage
	_ = json.Unmarshal(encoded, &limits) // a malformed value stays as it is
	all := len(limits)
	maps.DeleteFunc(limits, func(name string, _ json.RawMessage) bool { return slices.Contains(BudgetLimits, name) })
	switch len(limits) {
	case all:
		return encoded
	case 0:
		return nil
	}
	encoded, _ = json.Marshal(limits) // they were decoded
	return encoded
}

// NewLimits is the body of PUT /api/parameters/vhost-limits/VHOST/limits. It replaces all limits of
// the vhost.
type NewLimits struct {
	Value map[string]int64 `json:"value"`
}

// NewLimit is the body of PUT /api/vhost-limits/VHOST/NAME; a negative value is no limit.
type NewLimit struct {
	Value *int64 `json:"value"`
}

// Unlimited is the stored form of a negative value in NewLimits. It is never reached, and is
// listed as -1: tools compare the listed limits with those that they have set.
const Unlimited = 1 << 62
