package limits

import (
	"fmt"
	"log/slog"
)

// Limit describes a limit to an operator. Name and Value are those of its row in docs/limits.md.
type Limit struct {
	Name, Value    string
	Effect, Remedy string // sentences
	// Ongoing marks a condition instead of an event. It is reported every second while it holds.
	Ongoing bool
}

// The limits that appear as a health problem of the node when they are reached.
var (
	PatternSteps = &Limit{
		Name: "backtracking of a pattern on one name, in instructions", Value: "50,000",
		Effect: "The pattern counted as not matching, so its policy was not applied.",
		Remedy: "Simplify the pattern: one without lookaround, atomic groups and back references has no such limit.",
	}
	LikeSteps = &Limit{
		Name: "comparisons of a selector's `LIKE`s on one message", Value: "50,000",
		Effect: "The LIKE counted as false, so the message may have been selected or skipped wrongly.",
		Remedy: "Use fewer % wildcards in the selector, or shorter header values.",
	}
	Annotations = &Limit{
		Name: "annotations that consumers add to a message in one queue", Value: "16 KiB",
		Effect: "The delivery was settled without its new annotations.",
		Remedy: "Have consumers add fewer annotations, or reuse their keys.",
	}
	SessionIDs = &Limit{
		Name: "deduplication ids of a session", Value: "20,000",
		Effect: "Ids were forgotten before their messages were confirmed: a repeated message would be enqueued again.",
		Remedy: "Publish fewer messages in one transaction, or number them with a publisher sequence.",
	}
	GroupIDs = &Limit{
		Name: "deduplication ids of a group", Value: "2,000,000",
		Effect: "The oldest ids were forgotten early: a repeated message would be enqueued again.",
		Remedy: "Number messages with a publisher sequence instead of ids, or spread the vhosts over more groups.",
	}
	ExchangeKeys = &Limit{
		Name: "keys of deduplicating exchanges in a vhost", Value: "1,000,000",
		Effect: "The oldest keys were forgotten early: a duplicate would be routed again.",
		Remedy: "Lower x-cache-size or x-cache-ttl, or spread the exchanges over more vhosts.",
	}
	InFlight = &Limit{
		Name: "unacknowledged deliveries of a named session", Value: "200,000",
		Effect: "Deliveries to the session pause until it acknowledges some. No message is lost.",
		Remedy: "Set a prefetch on its consumers, acknowledge sooner, or use more connections.",
	}
	Incarnations = &Limit{
		Name: "former incarnations that a session refuses", Value: "256",
		Effect: "The oldest incarnation was forgotten. If its process still runs, it could take the session over.",
		Remedy: "Find out why the client restarts so often, and make sure that its old processes have ended.",
	}
	Bookmarks = &Limit{
		Name: "positions of ended stream readers that a session keeps", Value: "256",
		Effect: "The oldest position was forgotten. If that reader returns, it starts at its offset argument.",
		Remedy: "Finalize the upgrade with understudy upgrade finish. The streams then keep the positions.",
	}
	Retained = &Limit{
		Name: "retained messages of a vhost", Value: "1,000,000",
		Effect: "A message for a new topic was not retained. At QoS 0 or as a will it was still delivered; otherwise it was refused.",
		Remedy: "Delete some with 'understudy retained delete', or give them a message expiry interval.",
	}
	UserRetained = &Limit{
		Name: "retained messages of a user in a vhost", Value: "800,000 and 4 GiB by default",
		Effect: "A message was not retained. At QoS 0 or as a will it was still delivered; otherwise it was refused.",
		Remedy: "Delete some with 'understudy retained delete', " +
			"or raise --mqtt-retained-per-user-max or --mqtt-retained-bytes-per-user-max.",
	}
	Wills = &Limit{
		Name: "wills of a user in a vhost", Value: "500,000 and 128 MiB by default",
		Effect: "A connection with a will was refused. Its session is unchanged.",
		Remedy: "Have the clients use smaller wills or shorter will delays, " +
			"or raise --mqtt-wills-per-user-max or --mqtt-will-bytes-per-user-max.",
	}
	ParkedSessions = &Limit{
		Name: "parked sessions of a user in a vhost", Value: "500,000 by default",
		Effect: "A connection with a new persistent session was refused. Existing sessions can be resumed.",
		Remedy: "Have the clients keep their ids, close unused sessions with 'understudy sessions close', " +
			"or raise --parked-sessions-per-user-max.",
	}
	Traces = &Limit{
		Name: "traced messages of a group", Value: "100,000",
		Effect: "The oldest message is no longer traced. It is still delivered.",
		Remedy: "Trace a smaller share of the messages, or have the queues consumed.",
	}
	SessionExpiry = &Limit{
		Name: "session expiry", Value: "a day by default",
		Effect: "The session was given a shorter expiry than it asked for.",
		Remedy: "Raise --session-expiry-max, or lower the expiry that the client or its policy asks for.",
	}
	ClientProperties = &Limit{
		Name: "client properties shown in listings", Value: "4 KiB",
		Effect: "Listings omit the properties that do not fit. The connection is not affected.",
		Remedy: "Have the client send fewer or shorter properties.",
	}
	Connections = &Limit{
		Name: "connections of a node", Value: "as the limit of open files allows",
		Effect: "New connections were closed at once.",
		Remedy: "Raise the limit of open files (ulimit -n, or LimitNOFILE= in a systemd unit), or close idle connections.",
	}
	Handshakes = &Limit{
		Name: "connections in their handshake", Value: "1,024",
		Effect: "New connections waited. Some from the address with the most handshakes may have been closed.",
		Remedy: "Find the clients that connect without logging in, or spread reconnects over time.",
	}
	Bridges = &Limit{
		Name: "bridges that run on a node", Value: "1,000", Ongoing: true,
		Effect: "Further shovels and federation links wait, and start when others end.",
		Remedy: "Delete some shovels or upstreams, or narrow the federation policies.",
	}
	BridgePrefetch = &Limit{
		Name: "prefetch of a bridge", Value: "10,000",
		Effect: "The bridge runs with this prefetch instead of its own.",
		Remedy: "Lower src-prefetch-count or prefetch-count in its definition.",
	}
	Holds = &Limit{
		Name: "standbys and backups with retained log", Value: "16",
		Effect: "Log retention ended for the one that was unreachable longest. It may need a new copy of the data.",
		Remedy: "Run fewer standbys and backups, and keep their names when they restart.",
	}
	Reports = &Limit{
		Name: "pending events, log lines or firehose messages of a node", Value: "64 MiB",
		Effect: "Messages for the exchange were dropped; understudy_reports_total counts them. Clients' own messages are not affected.",
		Remedy: "Remove the cause that is named: consume the bound queues, or turn the firehose off under heavy load.",
	}
	StreamUnsettled = &Limit{
		Name: "unsettled stream deliveries without a prefetch", Value: "65,535",
		Effect: "Deliveries to the consumer pause until it settles some. No message is lost.",
		Remedy: "Have the consumer settle its deliveries, or receive them pre-settled.",
	}
	DirectoryLogins = &Limit{
		Name: "logins that a node checks with LDAP at once", Value: "32",
		Effect: "Further logins waited for their turn, and failed if their time ran out.",
		Remedy: "Check how fast the directory answers, or spread reconnects over time.",
	}
	Logins = &Limit{
		Name: "browser logins", Value: "1,000",
		Effect: "The least recently used login was ended.",
		Remedy: "Log in again. Have scripts use basic authentication instead of logging in.",
	}
)

const message = "a limit is reached"

// Report logs that the limit was reached. subject names the queue, session or other object
// concerned. log may be nil.
func (l *Limit) Report(log *slog.Logger, subject string) { l.ReportIn(log, "", subject) }

// ReportIn is Report for a limit that concerns only one vhost, unless that is "".
func (l *Limit) ReportIn(log *slog.Logger, vhost, subject string) {
	args := []any{"limit", l, "subject", subject, "effect", l.Effect}
	if vhost != "" {
		args = append(args, "vhost", vhost)
	}
	if log != nil {
		log.Warn(message, args...)
	}
}

// Reason returns the explanation that is shown in the status of an object, such as a queue, that
// the limit holds up.
func (l *Limit) Reason() string {
	return fmt.Sprintf("%s: %s (%s). %s %s", message, l.Name, l.Value, l.Effect, l.Remedy)
}

// LogValue implements slog.LogValuer.
func (l *Limit) LogValue() slog.Value { return slog.StringValue(l.Name + ": " + l.Value) }
