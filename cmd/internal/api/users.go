package api

import (
	"encoding/json"
	"errors"
	"strings"
)

// Login is the body of POST /api/login.
type Login struct {
	Username string `json:"username"`
	Password string `json:"password"`
}

// User is one row of /api/users.
type User struct {
	Name             string         `json:"name"`
	PasswordHash     string         `json:"password_hash"`
	HashingAlgorithm string         `json:"hashing_algorithm"`
	Tags             Tags           `json:"tags"`
	Limits           map[string]int `json:"limits"`
}

// Tags are a user's tags. In JSON they are a list or a comma-separated string.
type Tags []string

// UnmarshalJSON accepts a list or a comma-separated string.
func (t *Tags) UnmarshalJSON(b []byte) error {
	var list []string
	if err := json.Unmarshal(b, &list); err != nil {
		var text string
		if json.Unmarshal(b, &text) != nil {
			return err
		}
		list = strings.Split(text, ",")
	}
	*t = Tags{}
	for _, tag := range list {
		if tag = strings.TrimSpace(tag); tag != "" {
			*t = append(*t, tag)
		}
	}
	return nil
}

// NewUser is the body of PUT /api/users/NAME. Without Password and PasswordHash, an existing user
// keeps its password. An empty PasswordHash disables login by password.
type NewUser struct {
	Name             string  `json:"name,omitempty"` // as in the path
	Password         *string `json:"password,omitempty"`
	PasswordHash     *string `json:"password_hash,omitempty"`
	HashingAlgorithm string  `json:"hashing_algorithm,omitempty"` // the algorithm of PasswordHash
	Tags             *Tags   `json:"tags,omitempty"`              // if omitted, the user has no tags, as in RabbitMQ
	// OverlapSeconds is how long the former password still works beside Password.
	OverlapSeconds float64 `json:"overlap_seconds,omitempty"`
}

// BulkDelete is the body of POST /api/users/bulk-delete.
type BulkDelete struct {
	Users []string `json:"users"`
}

// Permission is one row of /api/permissions, and the body of PUT /api/permissions/VHOST/USER.
type Permission struct {
	User      string `json:"user"`
	Vhost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

// TopicPermission is one row of /api/topic-permissions.
type TopicPermission struct {
	User     string `json:"user"`
	Vhost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

// NewTopicPermission is the body of PUT /api/topic-permissions/VHOST/USER.
type NewTopicPermission struct {
	User     string  `json:"user"`
	Vhost    string  `json:"vhost"`
	Exchange *string `json:"exchange"` // "" is the default exchange
	Write    string  `json:"write"`
	Read     string  `json:"read"`
}

// Checked returns the permission, or an error if it names no exchange and so would restrict
// nothing.
func (p NewTopicPermission) Checked() (TopicPermission, error) {
	if p.Exchange == nil {
		return TopicPermission{}, errors.New(`a topic permission needs an "exchange"`)
	}
	return TopicPermission{User: p.User, Vhost: p.Vhost, Exchange: *p.Exchange, Write: p.Write, Read: p.Read}, nil
}

// UserLimits is one row of /api/user-limits.
type UserLimits struct {
	User  string         `json:"user"`
	Value map[string]int `json:"value"`
}

// Limit is the body of PUT /api/user-limits/USER/LIMIT; below 0 is no limit.
type Limit struct {
	Value int `json:"value"`
}
