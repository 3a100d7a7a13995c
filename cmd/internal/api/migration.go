package api

import "bytes"

// The modes of a migration.
const (
	MigrationTry    = "try"    // copies RabbitMQ's traffic, and consumes none of its messages
	MigrationTried  = "tried"  // the trial has ended, and its copies are still in this cluster
	MigrationMove   = "move"   // forwards messages in both directions, to their consumers
	MigrationFinish = "finish" // also empties RabbitMQ's queues that have no consumers
	MigrationReturn = "return" // also empties this cluster's queues that have no consumers
	MigrationStop   = "stop"   // removes its own queues, and ends
)

// NewMigration is the body of PUT /api/migrations/VHOST. Without From, it changes only the mode of the
// vhost's migration.
type NewMigration struct {
	Mode      string `json:"mode"`
	From      string `json:"from,omitempty"`       // RabbitMQ's AMQP URI; its vhost defaults to the one in the path
	FromAdmin string `json:"from_admin,omitempty"` // the URL of RabbitMQ's management API
	Queues    string `json:"queues,omitempty"`     // a regular expression that selects queues; "" for all
	Prefetch  int    `json:"prefetch,omitempty"`   // the limit on each queue's messages in flight
	// Accept is a regular expression for the whole names of the queues and exchanges that may be migrated although they are not carried.
	Accept string `json:"accept_not_carried,omitempty"`
}

// Migration is one row of /api/migrations.
type Migration struct {
	Vhost  string `json:"vhost"`
	Mode   string `json:"mode"`
	From   string `json:"from"` // without credentials
	Node   string `json:"node"`
	State  string `json:"state"` // starting, running, waiting or retrying; terminated after a restore
	Reason string `json:"reason,omitempty"`
	// The counters start at 0 when the migration changes its mode or its node.
	MovedHere  int64 `json:"moved_here"`
	MovedThere int64 `json:"moved_there"`
	// Queues has the queues with messages, consumers or an obstacle. Stranded ones come first.
	Queues         []MigratingQueue `json:"queues"`
	QueuesUnlisted int              `json:"queues_unlisted"`
	// Notes name the traffic and the definitions that the migration cannot carry.
	Notes []string `json:"notes"`
	// Remaining names the clients and messages of the broker that is being left, and Stuck those of its
	// messages that only an operator can remove.
	Remaining []string `json:"remaining"`
	Stuck     []string `json:"stuck"`
	// Settled is set in the modes finish and return, once Remaining has been empty for a minute.
	Settled bool `json:"settled"`
	// Blockers and NotCarried are the findings of `migrate check` for the vhost. Checking is set until its first run has ended.
	Blockers   []string `json:"blockers"`
	NotCarried []string `json:"not_carried"`
	Checking   bool     `json:"checking,omitempty"`
	// Differences name the definitions that have changed at only one broker. Those of the broker that is being emptied
	// are in Stuck too.
	Differences []string `json:"differences"`
}

// Lists returns all lists of lines.
func (m *Migration) Lists() []*[]string {
	return []*[]string{&m.Notes, &m.Remaining, &m.Stuck, &m.Blockers, &m.NotCarried, &m.Differences}
}

// IsTrial reports whether the vhost's messages are copies.
func (m Migration) IsTrial() bool { return m.Mode == MigrationTry || m.Mode == MigrationTried }

// MigratingQueue shows where a queue's messages and consumers are. "There" is RabbitMQ.
type MigratingQueue struct {
	Name           string `json:"name"`
	ReadyThere     int    `json:"ready_there"`
	ConsumersThere int    `json:"consumers_there"`
	ReadyHere      int    `json:"ready_here"`
	ConsumersHere  int    `json:"consumers_here"`
	Towards        string `json:"towards,omitempty"` // "here" or "there" while messages are forwarded
	Obstacle       string `json:"obstacle,omitempty"`
	Stranded       int    `json:"stranded"` // the messages that reach no consumer because of the migration
}

// Agreed is the body of /api/migrations/VHOST/agreed: the definitions on which the vhost and RabbitMQ last agreed.
type Agreed struct {
	Parts     []AgreedPart `json:"parts"`
	Migrating bool         `json:"migrating,omitempty"` // a migration runs, so the record cannot be replaced
}

// AgreedPart is a part of that record, in a form that only `understudy migrate` reads.
type AgreedPart struct {
	Origin  string `json:"origin"`
	Entries []byte `json:"entries"`
}

// Equal reports whether two parts have the same content.
func (p AgreedPart) Equal(q AgreedPart) bool {
	return p.Origin == q.Origin && bytes.Equal(p.Entries, q.Entries)
}
