package differential

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// declaration recognises a difference from RabbitMQ that the manual documents.
type declaration struct {
	subject                string // names the row in docs/differences.md that gives the reason
	question, ours, theirs string // regular expressions
	diverges               bool   // the rest of the dialogue cannot be compared
}

var declarations = slices.Concat(amqpDeclarations, httpDeclarations, stompDeclarations, mqttDeclarations)

var mqttDeclarations = []declaration{
	{"MQTT features", `^MQTT packet publish at QoS 2`, `^PUBREC$`, `^DISCONNECT 9b$`, false},
	{"MQTT features", `^MQTT packet subscribe at QoS 2`, `^SUBACK 02$`, `^SUBACK 01$`, false},
	{"MQTT features", `^MQTT packet messages of a share`, `^1$`, `^0$`, false},
	{"MQTT features", `^MQTT retained .Topic:t/\+ QoS:1 RetainHandling:[01]`, `^.t/a .* retain:true`, `^\[\]$`, false},
	{"MQTT logins", `^CONNECT forbidden will`, `^(05|87)$`, `^00$`, false},
	{"MQTT logins", `^CONNECT another user's id`, `^85$`, `^00$`, false},
	{"MQTT queues", `^MQTT queue Arguments`, ` map\[(x-max-length:10000)?\]$`, ` map\[(x-expires:\S+)?\]$`, false},
	{"MQTT queues", `^MQTT queue Exclusive`, `true$`, `false$`, false},
	{"MQTT queues", `^MQTT queue Type`, `classic$`, `rabbit_mqtt_qos0_queue$`, false},
	{"MQTT queues", `^CONNECT imported queue`, `00 present:false$`, `00 present:true$`, false},
	{"MQTT topics", `^MQTT match \S+ t/a\.b$`, `^.t/a\.b `, `^.t/a/b `, false},
	{"MQTT topics", `^MQTT match \S+ t/a/b\.c$`, `^.t/a/b\.c `, `^.t/a/b/c `, false},
	{"MQTT topics", `^MQTT match (t/\+ t/a\.b|t/\+/\+ t/a/b\.c)$`, `^.t/a`, `^\[\]$`, false},
	{"MQTT topics", `^MQTT match (t/(\+/\+|a/#|\+/b|a/b) t/a\.b|t/a\.b t/a/b|t/\* t/(|a|ü %))$`, `^\[\]$`, `^.t/`, false},
	{"MQTT topics", `^MQTT (match|topic of a key) \S+ t.[*+]$`, `^.t/[*\x{fffd}] `, `^.t/\+ `, false},
	{"MQTT topics", `^MQTT packet publish to (a wildcard|no topic)`, `^DISCONNECT 90$`, `^PUBACK`, false},
	{"MQTT topics", `^MQTT packet subscribe to a bad filter`, `^SUBACK 8f$`, `^SUBACK 01$`, false},
	{"MQTT reason codes", `^MQTT packet .*forbidden`, `^DISCONNECT 87$`, `^closed$`, false},
	{"MQTT reason codes", `^MQTT packet (late expiry|second CONNECT)`, `^DISCONNECT 82$`, `^closed$`, false},
	{"MQTT reason codes", `^MQTT packet publish to a full queue`, `^PUBACK 97$`, `^PUBACK 83$`, false},
	{"MQTT reason codes", `^MQTT packet publish without subscribers`, `^PUBACK 00$`, `^PUBACK 10$`, false},
	{"MQTT reason codes", `^CONNECT missing vhost`, `^(05|87)$`, `^(04|86)$`, false},
	{"MQTT reason codes", `^CONNECT unknown version`, `^01$`, `^closed$`, false},
	{"MQTT expiry", `^MQTT to 1.0 header TTL`, ` 10m0s$`, ` 0s$`, false},
}

var stompDeclarations = []declaration{
	{"STOMP errors", `^STOMP opening`, `^(Version mismatch|Bad CONNECT|Illegal command), closed$`, `, open$`, false},
	{"STOMP errors", `^STOMP frame`, `^(Malformed frame|Bad CONNECT), closed$`, `^closed$`, false},
	{"STOMP errors", `^STOMP frame`, `^Invalid header, open$`, `^Processing error, open$`, false},
	{"STOMP headers", ` to STOMP header (a|b|x-a)$`, `^true string (true|-?\d)$`, `^false none$`, false},
	{"AMQP 1.0 header", `^1.0 to STOMP persistent`, `^1$`, `^none$`, false},
	{"AMQP 1.0 header", `^1.0 to STOMP priority`, `^4$`, `^none$`, false},
	{"Quorum queues", `^STOMP frame .*x-queue-type:quorum`, `^RECEIPT`, `invalid property 'auto-delete'`, false},
	{"Durable exclusive queue", `^STOMP queue durable`, `^true, exclusive: true$`, `^false, exclusive: true$`, false},
	{"STOMP selectors", `selector:`, `^Invalid header, open$`, `^RECEIPT`, false},
}

var amqpDeclarations = []declaration{
	{"Requeues that never count", `^requeue by (recover|HTTP get|1.0 detach|1.0 end|STOMP unsubscribe) (quorum|limited|unlimited)$`,
		`^m0 again, m1 again, m2, m3, m4; dead: \[\]$`, `again \d|delivery_limit`, false},
	{"Order after `modified`", `^requeue by 1.0 (modified|failed) unlimited`, `^m4, m0 again 1, m1 again 1, m2 `, `^m0 again 2, `, false},
	{"Lost connection", `^jobs kept .*, (exits|crashes)$`, `^5$`, `^[0-4]$`, false},
	{"Error texts", `^basic.get past an active consumer`, `^405 .* by quorum queues`, `^405 .* by <<"quorum">> queues`, false},
	{"Error texts", `^login wrong password`, `^connection.close 403 .* 10 11$`, `^connection.close 403 .* 0 0$`, false},
	{"Errors", `^basic.publish user-id`, `^406 .* user_id`, `^403 .* write access`, false},
	{"Errors", `^(attach \w+|transfer) \w+ (/queues/|/exchanges/|/exchanges/amq.default/k)( |$)`, ` amqp:`, ` amqp:`, false},
	{"Errors", `^(attach \w+|transfer) (limited|writer) /\w+/missing`, `amqp:unauthorized-access$`, `amqp:not-found$`, false},
	{"Errors", `^PUT /exchanges/X limited .*type:nope`, `amqp:unauthorized-access$`, `^400$`, false},
	{"Invalid ages and offsets", `max-age:soon|offset nope`, `^(40[06]|540)`, `^(500|541 INTERNAL_ERROR)$`, false},
	{"Missing permission over AMQP 1.0", `^(attach|transfer)`, `^(link|rejected) amqp:unauthorized-access$`,
		`^session amqp:unauthorized-access$`, false},
	{"Passive declare", `^queue.declare passive`, `^403 `, `^ok$`, false},
	{"Passive declare", `^GET /(bindings|queues/Q) limited`, `^session amqp:unauthorized-access$`, `^(200|404)$`, true},
	{"Errors", `^queue.declare .*x-.*x-`, `^406 .* invalid (arg|property) `, `^406 .* invalid arg `, false},
	{"Argument types", `^queue.declare again classic map.x-(delivery-limit|dead-letter-strategy|quorum-initial-group-size)`,
		`^406 .*inequivalent`, `^ok$`, false},
	{"`modified` outcome", ` annotation quorum x-opt-b`, `^\[\]string \[c\]$`, `^\[\]interface \{\} \[c\]$`, false},
	{"Placement arguments", `^queue.declare map.*(locator:nope|group-size:0)`, `^ok$`, `^406 .*(locator|group-size)`, true},
	{"Operator policies", `^operator-policies .*max-age`, `^201$`, `^400$`, true},
	{"Full quorum queue", `^basic.publish quorum reject-publish`, `^false$`, `^true$`, true},
	{"`modified` outcome", `^(delivery|dead letter) delivery-count classic`, `^[1-9]`, `^0$`, false},
	{"`modified` outcome", `^(delivery|dead letter) annotation classic x-opt`, `^\S+ \S`, `^none$`, false},
	{"`modified` outcome", ` annotation quorum x-opt`, `^int32 1$`, `^int64 1$`, false},
	{"Argument types", `^queue.declare.*x-delivery-limit:1\b`, `^406 .*expected integer`, `^ok$`, true},
	{"Placement arguments", `^queue.declare again .*x-(queue-leader-locator|quorum-initial-group-size)`, `^ok$`, `^406 `, false},
	{"AMQP 1.0 header", `^1.0 to 0-9-1 Priority`, `^uint8 4$`, `^uint8 0$`, false},
	{"AMQP 1.0 header", `^1.0 to 0-9-1 DeliveryMode`, `^uint8 1$`, `^uint8 0$`, false},
}

var compiled sync.Map // caches regular expressions by their text

func matches(pattern, text string) bool {
	re, ok := compiled.Load(pattern)
	if !ok {
		re = regexp.MustCompile(pattern)
		compiled.Store(pattern, re)
	}
	return re.(*regexp.Regexp).MatchString(text)
}

func declaredFor(ours, theirs line) *declaration {
	for i, x := range declarations {
		if ours.question() == theirs.question() && matches(x.question, ours.question()) &&
			matches(x.ours, ours.answer) && matches(x.theirs, theirs.answer) {
			return &declarations[i]
		}
	}
	return nil
}

func TestTheManualDeclaresEveryAcceptedDifference(t *testing.T) {
	page, err := os.ReadFile("../../docs/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	subjects := []string{"Requeue into a full queue"} // detected by isRequeuedIntoFullQueue
	for _, x := range declarations {
		subjects = append(subjects, x.subject)
	}
	for _, x := range metricDeclarations {
		subjects = append(subjects, x.subject)
	}
	for _, x := range accepted {
		subjects = append(subjects, x.subject)
	}
	for _, subject := range subjects {
		if !strings.Contains(string(page), "\n| "+subject+" | ") {
			t.Errorf("the table of differences in docs/differences.md has no row %q", subject)
		}
	}
}
