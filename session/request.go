package session

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Limits on a client's session properties, in bytes.
const (
	SessionIDMax          = 128
	SessionIncarnationMax = 128
	// connectionNameMax limits a connection name that becomes part of a session's key.
	connectionNameMax = 255
)

// defaultExpirySeconds is how long a session outlives its connection by default.
const defaultExpirySeconds = 60

// Expect says whether a client expects its named session to exist.
type Expect uint8

// The values of x-session-expect.
const (
	ExpectAny    Expect = iota // resume the session, or create it
	ExpectResume               // refuse if the session does not exist
	ExpectNew                  // discard an existing session
)

// Dedup selects how a session's duplicate publishes are detected.
type Dedup uint8

// The values of x-session-dedup.
const (
	DedupHeader Dedup = iota // the header x-dedup-id, or x-pub-name and x-pub-seq
	DedupOff
	DedupMessageID // the message-id property, and the headers of DedupHeader
)

// Request is a client's session settings (client-properties of AMQP 0-9-1, open.properties of AMQP
// 1.0), completed by a policy if one applies. An empty Key requests an anonymous session.
type Request struct {
	Key            string // unique per vhost and user; "" for an anonymous session
	Expiry         uint32 // seconds after the loss of the connection
	Incarnation    string // identifies the client's process; may be ""
	KeepInFlight   bool   // do not resend unsettled deliveries; their tags stay valid
	KeepOnClose    bool   // a clean close does not end the session
	KeepNumbers    bool   // deliveries carry x-message-number
	bridge         bool   // see IsBridge
	presettled     bool   // see BridgePresettled
	Expect         Expect
	Dedup          Dedup
	DedupHeaders   []string // further header names for the deduplication id
	ConnectionName string   // for display, without the session id that it may carry
}

// The canonical property names, followed by their alternatives.
const (
	keyID          = "x-session-id"
	keyExpiry      = "x-session-expiry"
	keyIncarnation = "x-session-incarnation"
	keyInFlight    = "x-session-inflight"
	keyOnClose     = "x-session-on-close"
	keyExpect      = "x-session-expect"
	keyDedup       = "x-session-dedup"
	keyScope       = "x-session-scope"
	keyNumbers     = "x-session-numbers"

	qpidStart   = "qpid.session.start"
	qpidResume  = "qpid.session.resume"
	qpidTimeout = "qpid.session.timeout"

	keyPrefix  = "x-session-"
	qpidPrefix = "qpid.session."
	nameSuffix = ";session="
)

// wishes are the session settings that a client requests, by canonical property name. They are
// text, because some libraries can send nothing else.
type wishes map[string]string

// NoPolicy is the session policy of a connection to which no configured policy applies.
var NoPolicy = core.SessionPolicy{Expiry: -1}

// ParseRequest parses a client's properties. clientID is its container-id (AMQP 1.0) or "", and is
// the default connection name. The client's own properties override policy. An error is meant for
// the client: it names the property, the problem and the valid values.
func ParseRequest(properties message.Table, clientID string, policy core.SessionPolicy) (Request, error) {
	if policy.Session == core.SessionOverBudget {
		return Request{}, fmt.Errorf("matching the connection's name reaches the work limit at policy '%s': use a shorter name, or fewer or simpler patterns", policy.Policy)
	}
	w, err := wishesOf(properties)
	if err != nil {
		return Request{}, err
	}
	name, suffix, suffixed := extractName(properties)
	name = cmp.Or(name, clientID)
	if _, explicit := w[keyID]; suffixed && !explicit {
		w[keyID] = suffix
	}
	_, own := w[keyID]
	w.complete(&policy, name, clientID)
	r := Request{Expiry: defaultExpirySeconds, ConnectionName: name}
	id, named := w[keyID]
	if !named {
		return r, nil
	}
	what, limit := keyID, SessionIDMax
	if !own {
		what = "the connection name (which a policy uses as the session id)"
		limit = connectionNameMax
	}
	if err := printable(what, id, 1, limit); err != nil {
		return Request{}, err
	}
	r.Key = id
	r.DedupHeaders = policy.Headers
	r.bridge = IsBridge(properties)
	presettled, _ := properties.Get(BridgePresettled)
	r.presettled = presettled == true
	return r, r.read(w, name)
}

// BridgePresettled is a client property of a bridge that settles messages at their source before it has their confirms.
// Its publishes count as presettled, so that a full queue does not keep them from the other queues.
const BridgePresettled = "x-bridge-presettled"

// IsBridge reports whether a client's properties are those of a shovel or another bridge. A
// bridge's publishes are ordered and identified by x-opt-dedup-id alone, and its deliveries carry a
// unique id of each message.
func IsBridge(properties message.Table) bool {
	v, _ := properties.Get("x-session-bridge")
	return v == true
}

// ConnectionName returns the client's connection name, without the session id that it may carry,
// which must not be displayed.
func ConnectionName(properties message.Table) string {
	name, _, _ := extractName(properties)
	return name
}

// Presentable returns a client's properties for display, without those of its session.
func Presentable(properties message.Table) message.Table {
	shown := make(message.Table, 0, len(properties))
	for _, f := range properties {
		switch {
		case strings.HasPrefix(f.Key, keyPrefix), strings.HasPrefix(f.Key, qpidPrefix):
			continue
		case f.Key == "connection_name":
			f.Value = ConnectionName(properties)
		}
		shown = append(shown, f)
	}
	return shown
}

func extractName(properties message.Table) (name, id string, ok bool) {
	v, _ := properties.Get("connection_name")
	name, _ = v.(string)
	if at := strings.LastIndex(name, nameSuffix); at >= 0 {
		return name[:at], name[at+len(nameSuffix):], true
	}
	return name, "", false
}

func wishesOf(properties message.Table) (wishes, error) {
	w := wishes{}
	for _, key := range [...]string{
		keyID, keyExpiry, keyIncarnation, keyInFlight, keyOnClose, keyExpect, keyDedup, keyScope, keyNumbers,
	} {
		if err := w.take(properties, key, key); err != nil {
			return nil, err
		}
	}
	if _, there := w[keyID]; !there {
		return w, w.takeQpid(properties)
	}
	return w, nil
}

// take stores one property under its canonical name.
func (w wishes) take(properties message.Table, key, canonical string) error {
	value, ok := properties.Get(key)
	if !ok || value == nil {
		return nil
	}
	text, ok := textOf(value)
	if !ok {
		return fmt.Errorf("%s must be text, an integer or a boolean", key)
	}
	w[canonical] = text
	return nil
}

// takeQpid stores Qpid's properties: an id to start a session with, or one to resume.
func (w wishes) takeQpid(properties message.Table) error {
	if err := w.take(properties, qpidStart, keyID); err != nil {
		return err
	}
	if v, ok := properties.Get(qpidResume); ok && v != nil {
		w[keyExpect] = "resume"
	}
	if err := w.take(properties, qpidResume, keyID); err != nil {
		return err
	}
	if _, there := w[keyExpiry]; there {
		return nil
	}
	return w.take(properties, qpidTimeout, keyExpiry)
}

// countedName matches the default connection names of Spring AMQP, which end in a count of the process's
// connections. A session of such a name would never be resumed, and would only withhold its deliveries
// and exclusive queues from the next connection.
var countedName = regexp.MustCompile(`#[0-9a-f]{5,8}:\d+(\.publisher)?$`)

// complete adds the policy's values where the client has set none.
func (w wishes) complete(policy *core.SessionPolicy, name, clientID string) {
	give := func(key, value string) {
		if _, said := w[key]; !said && value != "" {
			w[key] = value
		}
	}
	give(keyDedup, policy.Dedup)
	give(keyInFlight, policy.InFlight)
	if policy.Expiry >= 0 {
		give(keyExpiry, strconv.FormatInt(policy.Expiry, 10))
	}
	if clientID == "" && countedName.MatchString(name) {
		return
	}
	switch policy.Session {
	case "connection-name":
		give(keyID, name)
	case "client-id":
		give(keyID, cmp.Or(clientID, name)) // AMQP 0-9-1 has no client id
	}
}

// textOf converts a string, integer or boolean property to text.
func textOf(value any) (string, bool) {
	switch v := value.(type) {
	case string:
		return v, true
	case []byte:
		return string(v), true
	case bool:
		return strconv.FormatBool(v), true
	case int8, uint8, int16, uint16, int32, uint32, int64, uint64:
		return fmt.Sprint(v), true
	case message.Timestamp:
		return strconv.FormatUint(uint64(v), 10), true
	}
	return "", false
}

// read parses all session settings that the client requested, except the session id.
func (r *Request) read(w wishes, name string) error {
	var keepInFlight, keepOnClose, numbers, expect, dedup, scope int
	for _, choice := range []struct {
		key    string
		to     *int
		values []string // the first is the default
	}{
		{keyInFlight, &keepInFlight, []string{"redeliver", "keep"}},
		{keyOnClose, &keepOnClose, []string{"end", "keep"}},
		{keyNumbers, &numbers, []string{"false", "true"}},
		{keyExpect, &expect, []string{"any", "resume", "new"}},
		{keyDedup, &dedup, []string{"header", "off", "message-id"}},
		{keyScope, &scope, []string{"id", "connection-name"}},
	} {
		text, said := w[choice.key]
		if !said {
			continue
		}
		at := slices.Index(choice.values, text)
		if at < 0 {
			return fmt.Errorf("%s is %s, but must be one of %s", choice.key, quoted(text), strings.Join(choice.values, ", "))
		}
		*choice.to = at
	}
	r.KeepInFlight = keepInFlight == 1
	r.KeepOnClose = keepOnClose == 1
	r.KeepNumbers = numbers == 1
	r.Expect, r.Dedup = Expect(expect), Dedup(dedup)
	if scope == 1 {
		if err := printable("connection_name (for x-session-scope)", name, 1, connectionNameMax); err != nil {
			return err
		}
		r.Key += "|" + name
	}
	return r.readFree(w)
}

// readFree parses the requested session settings that are numbers or free text, and not one of a
// fixed set of keywords.
func (r *Request) readFree(w wishes) error {
	r.Incarnation = w[keyIncarnation]
	if err := printable(keyIncarnation, r.Incarnation, 0, SessionIncarnationMax); err != nil {
		return err
	}
	text, said := w[keyExpiry]
	if !said {
		return nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if (err != nil && strings.Trim(text, "0123456789") != "") || text == "" {
		return fmt.Errorf("%s is %s, but must be a number of seconds", keyExpiry, quoted(text))
	}
	r.Expiry = uint32(min(n, math.MaxUint32)) // an overflow is capped too, as the server's maximum will be
	return nil
}

// printable checks that text is printable UTF-8 of minimum to limit bytes.
func printable(what, text string, minimum, limit int) error {
	switch {
	case len(text) < minimum:
		return fmt.Errorf("%s is empty: it needs %d to %d printable bytes; omit it to connect without a named session",
			what, minimum, limit)
	case len(text) > limit:
		return fmt.Errorf("%s has %d bytes, at most %d are allowed", what, len(text), limit)
	}
	for at, letter := range text {
		if letter == utf8.RuneError || !unicode.IsPrint(letter) {
			return fmt.Errorf("%s has byte 0x%02x at offset %d: only printable text is allowed", what, text[at], at)
		}
	}
	return nil
}

// quoted quotes a client's value for an error message, and truncates it.
func quoted(text string) string {
	const limit = 32
	if len(text) > limit {
		return strconv.Quote(text[:limit]) + "..."
	}
	return strconv.Quote(text)
}
