package timeline

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/topic"
)

// Resolve validates a search, and replaces its address by the queue, exchange and routing key for
// which the address stands.
func Resolve(s api.MessageSearch) (api.MessageSearch, error) {
	if err := Validate(s); err != nil || s.Address == "" {
		return s, err
	}
	a, _ := parseAddress(s.Address) // it was validated
	s.Address = ""
	s.Queue = cmp.Or(s.Queue, a.queue)
	s.Exchange = cmp.Or(s.Exchange, a.exchange)
	s.RoutingKey = cmp.Or(s.RoutingKey, a.key)
	return s, nil
}

// address is a STOMP destination or an AMQP 1.0 address. An empty field matches anything.
type address struct{ queue, exchange, key string }

func parseAddress(text string) (a address, err error) {
	kind, name, _ := strings.Cut(strings.TrimPrefix(strings.Replace(text, "/amq/queue/", "/queue/", 1), "/"), "/")
	switch {
	case !strings.HasPrefix(text, "/"):
		a.queue = text
	case kind == "queue" || kind == "queues":
		a.queue = unescape(name)
	case kind == "topic":
		a.key = unescape(name)
	case kind == "exchange" || kind == "exchanges":
		exchange, key, _ := strings.Cut(name, "/")
		a = address{exchange: unescape(exchange), key: unescape(key)}
	}
	if a == (address{}) {
		return a, fmt.Errorf("the address %q is none of /queue/NAME, /exchange/NAME/KEY and /topic/KEY", text)
	}
	return a, nil
}

// unescape decodes a percent-encoded name. STOMP clients need not encode a percent sign.
func unescape(name string) string {
	if decoded, err := url.PathUnescape(name); err == nil {
		return decoded
	}
	return strings.ReplaceAll(name, "%2F", "/")
}

// validateAddress checks that a search's address is well formed, and agrees with its other conditions.
func validateAddress(s *api.MessageSearch) error {
	if s.Address == "" {
		return nil
	}
	a, err := parseAddress(s.Address)
	for _, pair := range [...][2]string{{a.queue, s.Queue}, {a.exchange, s.Exchange}, {a.key, s.RoutingKey}} {
		if pair[0] != "" && pair[1] != "" && pair[0] != pair[1] {
			return errors.New("the address names another queue, exchange or routing key than the search: leave one of them out")
		}
	}
	return err
}

// conditionsOf describes what a search looks for, with each value exactly as it is compared.
func conditionsOf(s api.MessageSearch) string {
	var list []string
	for name, text := range s.Texts() {
		if *text != "" && name != "after" {
			list = append(list, fmt.Sprintf("%s %q", strings.ReplaceAll(name, "_", " "), *text))
		}
	}
	slices.Sort(list)
	return cmp.Or(strings.Join(list, ", "), "any message")
}

// hintFor returns advice for a search without a result whose terms look like a mistake, or "".
func hintFor(s *api.MessageSearch) string {
	for _, text := range s.Texts() {
		if *text != strings.TrimSpace(*text) {
			return "A value begins or ends with white space, and must match exactly."
		}
	}
	_, notAnAddress := parseAddress(s.RoutingKey)
	switch {
	case strings.HasPrefix(s.RoutingKey, "/") && notAnAddress == nil:
		return "The routing key looks like a STOMP destination or an AMQP 1.0 address. Search for it as an address."
	case strings.Contains(s.RoutingKey, "/"):
		key := topic.RoutingKey(s.RoutingKey)
		return fmt.Sprintf("An MQTT message with that topic has the routing key '%s'. Search for it as a topic.", key)
	case strings.ContainsAny(s.RoutingKey, "*#"):
		return "A routing key must match exactly. Search for a topic to use wildcards, such as orders/+/eu or orders/#."
	}
	return ""
}
