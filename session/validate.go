package session

import (
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session/auth"
)

// Validation normalises a command's names and checks its names, keys and arguments before any
// permission is checked, whichever protocol the command came from.

const (
	// nameBytesMax is the longest name or routing key: a short string of AMQP 0-9-1.
	nameBytesMax = math.MaxUint8
	// argumentsBytesMax is the largest table of arguments. A log entry holds less than 16 MiB.
	argumentsBytesMax = 8 << 20
)

// The arguments that send messages on to another exchange.
const (
	argumentAlternate    = "alternate-exchange"
	argumentDeadExchange = "x-dead-letter-exchange"
	argumentDeadKey      = "x-dead-letter-routing-key"
)

var lineEnds = strings.NewReplacer("\r", "", "\n", "")

// CleanName returns the name of a queue or exchange as declare, delete, bind and unbind use it:
// without CR and LF, as in RabbitMQ.
func CleanName(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return lineEnds.Replace(name)
}

// Validate normalises the names in cmd, and returns an error if the queue, exchange, binding or
// consumer that cmd would create is not allowed. Session.Do calls it for every command.
func Validate(cmd entry.Addressed) *Error {
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		x.Name = CleanName(x.Name)
		if err := checkName("exchange name", x.Name); err != nil || x.Passive {
			return err
		}
		return checkArguments(x.Arguments, argumentAlternate, "")
	case *entry.QueueDeclare:
		x.Name = CleanName(x.Name)
		return checkQueue(x)
	case *entry.ExchangeDelete:
		x.Name = CleanName(x.Name)
	case *entry.QueueDelete:
		x.Name = CleanName(x.Name)
	case *entry.QueueBind:
		return checkBinding(cleanBinding(&x.Binding))
	case *entry.ExchangeBind:
		if err := checkBinding(cleanBinding(&x.Binding)); err != nil {
			return err
		}
		return checkTarget(x.Destination)
	case *entry.QueueUnbind:
		cleanBinding(&x.Binding)
	case *entry.ExchangeUnbind:
		cleanBinding(&x.Binding)
	case *entry.Subscribe:
		return checkSubscribe(x)
	case *entry.Consume:
		return checkName("consumer tag", x.Tag)
	}
	return nil
}

// ValidatePolicy checks a policy's definition by the same rules as the arguments of a queue or
// exchange. The policy's name must be UTF-8, and it must not ask for message groups.
func ValidatePolicy(p *entry.PolicySet) *Error {
	if !utf8.ValidString(p.Name) {
		return invalid("invalid policy name %.100q: invalid UTF-8 is not allowed", p.Name)
	}
	definition, _ := message.ParseTable(p.Definition) // checkArguments refuses a malformed one
	for _, f := range definition {
		if key := strings.TrimPrefix(f.Key, "x-"); key == "message-group-key" || key == "message-group-in-flight" {
			return invalid("policy '%s' cannot set '%s', because a change would break the order of waiting messages: "+
				"declare the queue with the argument x-%s", p.Name, f.Key, key)
		}
	}
	if err := checkArguments(p.Definition, argumentAlternate, ""); err != nil {
		return err
	}
	return checkArguments(p.Definition, "dead-letter-exchange", "dead-letter-routing-key")
}

func invalid(format string, args ...any) *Error {
	return &Error{Code: core.CodePreconditionFailed, Text: fmt.Sprintf(format, args...)}
}

func cleanBinding(b *entry.Binding) *entry.Binding {
	b.Source, b.Destination = CleanName(b.Source), CleanName(b.Destination)
	return b
}

func checkLength(what string, bytes, limit int) *Error {
	if bytes <= limit {
		return nil
	}
	return invalid("%s has %d bytes, at most %d are allowed", what, bytes, limit)
}

// checkName refuses a name that AMQP 0-9-1 cannot carry or that people cannot read. CR and LF pass:
// only a consumer tag still has them here.
func checkName(what, name string) *Error {
	if err := checkLength(what, len(name), nameBytesMax); err != nil {
		return err
	}
	hidden := func(r rune) bool { return unicode.IsControl(r) && r != '\r' && r != '\n' }
	if !utf8.ValidString(name) || strings.ContainsFunc(name, hidden) {
		return invalid("invalid %s %q: control characters and invalid UTF-8 are not allowed", what, name)
	}
	return nil
}

func checkQueue(x *entry.QueueDeclare) *Error {
	if err := checkName("queue name", x.Name); err != nil || x.Passive {
		return err
	}
	switch {
	case x.Name == "":
		return invalid("queue name is empty once line breaks are removed: choose another name")
	case x.Generated && !x.Exclusive && strings.HasPrefix(x.Name, replyTo):
		text := fmt.Sprintf("queue name '%s' has the prefix of direct reply-to: choose another name", x.Name)
		return &Error{Code: core.CodeAccessRefused, Text: text}
	}
	return checkArguments(x.Arguments, argumentDeadExchange, argumentDeadKey)
}

// checkBinding limits only the length of the key: routing keys are opaque bytes.
func checkBinding(b *entry.Binding) *Error {
	if err := checkLength("routing key", len(b.Key), nameBytesMax); err != nil {
		return err
	}
	return checkLength("the table of arguments", len(b.Arguments), argumentsBytesMax)
}

// checkArguments checks the size of an arguments table, and any dead-letter or alternate exchange
// and routing key in it. The state machine checks types and all other arguments.
func checkArguments(arguments []byte, exchangeArgument, keyArgument string) *Error {
	if err := checkLength("the table of arguments", len(arguments), argumentsBytesMax); err != nil {
		return err
	}
	to, ok := forwardingOf(arguments, exchangeArgument, keyArgument)
	if err := checkLength(keyArgument, len(to.key), nameBytesMax); err != nil || !ok {
		return err
	}
	if err := checkLength(exchangeArgument, len(to.exchange), nameBytesMax); err != nil {
		return err
	}
	return checkTarget(to.exchange)
}

// checkTarget refuses to route messages into an exchange of the broker's announcements. Releases
// have accepted a route into an exchange of reports, so the state machine ignores that one instead.
func checkTarget(exchange string) *Error {
	if !Announces(exchange) {
		return nil
	}
	return &Error{Code: core.CodeAccessRefused, Text: ownExchange(exchange)}
}

// forwarding is where a queue sends dead letters, or an exchange unroutable messages.
type forwarding struct {
	exchange, key string
	hasKey        bool
}

// forwardingOf reads the dead-letter or alternate exchange from an arguments table as the state
// machine does, and reports whether one is set. The state machine refuses a malformed table and
// values that are not strings.
func forwardingOf(arguments []byte, exchangeArgument, keyArgument string) (to forwarding, ok bool) {
	table, _ := message.ParseTable(arguments)
	if key, there := table.Get(keyArgument); there && keyArgument != "" {
		to.key, to.hasKey = key.(string)
	}
	exchange, _ := table.Get(exchangeArgument)
	to.exchange, ok = exchange.(string)
	return to, ok
}

// object names a queue or an exchange.
type object struct{ kind, name string }

// objectsOf returns the queues and exchanges that cmd names. Unused elements are zero.
func objectsOf(cmd entry.Addressed) [2]object {
	switch x := cmd.(type) {
	case *entry.ExchangeDeclare:
		return [2]object{{auth.Exchange, x.Name}}
	case *entry.ExchangeDelete:
		return [2]object{{auth.Exchange, x.Name}}
	case *entry.QueueDeclare:
		return [2]object{{auth.Queue, x.Name}}
	case *entry.QueueDelete:
		return [2]object{{auth.Queue, x.Name}}
	case *entry.QueuePurge:
		return [2]object{{auth.Queue, x.Name}}
	case *entry.StreamTruncate:
		return [2]object{{auth.Queue, x.Name}}
	case *entry.QueuePause:
		return [2]object{{auth.Queue, x.Name}}
	case *entry.PositionSet:
		return [2]object{{auth.Queue, x.Stream}}
	case *entry.Browse:
		return [2]object{{auth.Queue, x.Queue}}
	case *entry.Get:
		return [2]object{{auth.Queue, x.Queue}}
	case *entry.Consume:
		return [2]object{{auth.Queue, x.Queue}}
	case *entry.Remove:
		return [2]object{{auth.Queue, x.Queue}}
	case *entry.DelayEnd:
		return [2]object{{auth.Queue, x.Queue}, {auth.Exchange, x.Exchange}}
	case *entry.Move:
		return [2]object{{auth.Queue, x.Queue}, {auth.Queue, x.To}}
	case *entry.QueueBind:
		return [2]object{{auth.Exchange, x.Source}, {auth.Queue, x.Destination}}
	case *entry.QueueUnbind:
		return [2]object{{auth.Exchange, x.Source}, {auth.Queue, x.Destination}}
	case *entry.ExchangeBind:
		return [2]object{{auth.Exchange, x.Source}, {auth.Exchange, x.Destination}}
	case *entry.ExchangeUnbind:
		return [2]object{{auth.Exchange, x.Source}, {auth.Exchange, x.Destination}}
	}
	return [2]object{}
}

// validate checks a command's names and arguments with Validate, but lets it pass if an earlier
// release has already created the object. It also refuses overlong names of missing objects, before
// they reach the permission patterns and their cache.
func (s *Session) validate(cmd entry.Addressed) *Error {
	if err := Validate(cmd); err != nil && !s.stored(cmd) {
		return err
	}
	for _, o := range objectsOf(cmd) {
		if len(o.name) > nameBytesMax && !s.exists(o) {
			return checkLength(o.kind+" name", len(o.name), nameBytesMax)
		}
	}
	return s.checkReportExchange(cmd)
}
