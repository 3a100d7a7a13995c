package coretest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Script carries out one directive of a datadriven script and returns what to print:
//
//	run         each line is an entry of its own; the records of waiting dead letters are read after each
//	batch       all lines are one batch of one entry (of the node that holds the first one's session)
//	setup       node 1, vhost / and a session per argument: setup 2 attaches s1 and s2, with channel 1 open; setup 2 released
//	            begins with the first release's feature level, setup 2 streams with the one that has streams; setup 2 fragmented
//	            makes / the first of two fragments
//	state       queues, consumers and sessions
//	positions   those of the stream q
//	topology    exchanges (except the predeclared ones) and bindings
//	registry    vhosts and permissions as the system group knows them
//	restart     a checkpoint, and a machine loaded from the rows
//	promote     promotes the standby, and continues the script there
//	wait        advances the time (wait 100 is 100 ms), with a Tick whenever one is due
//	live        how many references to log content there are
func (d *Driver) Script(x *datadriven.TestData) string {
	switch x.Cmd {
	case "run":
		var out strings.Builder
		for text := range strings.Lines(x.Input) {
			out.WriteString(d.print(d.entryOf([]string{strings.TrimSpace(text)})) + d.readLetters())
		}
		return out.String()
	case "batch":
		return d.print(d.entryOf(strings.Split(strings.TrimSpace(x.Input), "\n"))) + d.readLetters()
	case "setup":
		return d.setup(x)
	case "state":
		return d.state()
	case "positions":
		return d.positions()
	case "topology":
		return d.topology()
	case "registry":
		return d.registry()
	case "restart":
		d.Restart()
		return ""
	case "promote":
		d.Promote()
		return ""
	case "wait":
		return d.wait(x)
	case "live":
		return fmt.Sprintf("%d live\n", d.Live())
	}
	return fmt.Sprintf("no directive is called %q", x.Cmd)
}

func (d *Driver) positions() string {
	var out strings.Builder
	for _, p := range d.Machine.Positions("/", "q") {
		fmt.Fprintf(&out, "%s offset=%d lag=%d missed=%d readers=%d\n", p.Name, p.Offset, p.Lag, p.Missed, p.Readers)
	}
	return out.String()
}

func (d *Driver) wait(x *datadriven.TestData) string {
	n := int64(0)
	if len(x.CmdArgs) > 0 {
		n, _ = strconv.ParseInt(x.CmdArgs[0].Key, 10, 64)
	}
	var out strings.Builder
	for end := d.Stamp + n; ; {
		due := d.Machine.NextDeadline()
		if due == 0 || due > end {
			d.Stamp = end
			break
		}
		d.Stamp = max(d.Stamp, due)
		d.interrupt()
		fmt.Fprintf(&out, "tick\n%s", d.print(d.Control(&entry.Tick{}))+d.readLetters())
	}
	return out.String()
}

func (d *Driver) interrupt() {
	if d.Interrupt != nil {
		d.Interrupt()
	}
}

func (d *Driver) setup(x *datadriven.TestData) string {
	var create entry.Command = &entry.VhostCreate{ID: "v1", Name: "/"}
	if d.RequestsTopology = x.HasArg("fragmented"); d.RequestsTopology {
		create = &entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: "v1", Name: "/"}, Fragments: entry.FragmentsIn(1, 2)}
	}
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, create)
	n := 1
	if len(x.CmdArgs) > 0 {
		n, _ = strconv.Atoi(x.CmdArgs[0].Key)
	}
	for i := range n {
		d.Batch(1, &entry.Attach{Request: uint64(i + 1), Vhost: "/", User: "guest", Connection: fmt.Sprintf("c%d", i+1)})
		d.Batch(1, &entry.ChannelOpen{Ref: entry.Ref{Session: uint64(i + 1), Epoch: 1, Channel: 1}})
	}
	return ""
}

// entryOf applies script lines as one entry. To produce commands that must be ignored, on=N,
// epoch=N, seq=N and incarnation=N override the node, the session's epoch and the batch's position.
func (d *Driver) entryOf(lines []string) []core.Effect {
	d.t.Helper()
	d.interrupt()
	var cmds []entry.Command
	node := uint64(0)
	seq := uint64(0)
	incarnation := uint64(0)
	for i, text := range lines {
		l, err := parseLine(text)
		if err != nil {
			d.t.Fatal(err)
		}
		at := d.homes[l.session]
		if e := l.number("epoch"); e != 0 {
			at.epoch = e
		}
		if n := l.number("on"); n != 0 {
			at.node = n
		}
		if i == 0 {
			node, seq = at.node, l.number("seq")
			if l.verb != "node-down" {
				incarnation = l.number("incarnation")
			}
		}
		if pulls, ok := d.pullCommands(l); ok {
			cmds = append(cmds, pulls...)
			continue
		}
		cmd, err := l.command(at.epoch)
		if err != nil {
			d.t.Fatal(err)
		}
		if x, ok := cmd.(*entry.Move); ok {
			x.Messages = d.movesOf(l)
		}
		cmds = append(cmds, cmd)
	}
	switch {
	case node == 0:
		return d.Control(cmds...)
	case seq == 0 && incarnation == 0:
		return d.Batch(node, cmds...)
	}
	if incarnation == 0 {
		incarnation, _, _ = d.Machine.Incarnation(node)
		incarnation = max(incarnation, 1)
	}
	return d.Apply(Entry(d.Stamp, entry.Batch{Node: node, Incarnation: incarnation, Seq: seq, Commands: encode(cmds)}))
}

func (d *Driver) print(effects []core.Effect) string {
	var out strings.Builder
	for i := range effects {
		if effects[i].Kind == core.EffectPublished { // printed with the trace steps
			continue
		}
		if effects[i].Kind == core.EffectTopology && effects[i].Code == core.CodeOK && d.RequestsTopology {
			continue
		}
		out.WriteString(Format(&effects[i]))
		out.WriteByte('\n')
	}
	for _, x := range d.Steps {
		out.WriteString(stepText(x))
	}
	for _, x := range d.Machine.Kept() {
		out.WriteString(keptText(&x) + "\n")
	}
	return out.String()
}

// keptText formats a change to a stream.
func keptText(x *core.Kept) string {
	name := fmt.Sprintf("stream %d", uint32(x.Stream))
	switch x.Kind {
	case core.KeptFrom:
		return fmt.Sprintf("%s: what is before %d is gone", name, x.Offset)
	case core.KeptNone:
		return name + " is gone"
	}
	segment := ""
	if x.Begins {
		segment = " in a new segment"
	}
	return fmt.Sprintf("%s: %d is #%d%s", name, x.Offset, x.Number, segment)
}

var kindNames = map[entry.Kind]string{
	entry.KindAttach:          "attach",
	entry.KindEnd:             "end",
	entry.KindChannelOpen:     "open",
	entry.KindChannelClose:    "close",
	entry.KindConfirmSelect:   "confirm",
	entry.KindQos:             "qos",
	entry.KindExchangeDeclare: "exchange",
	entry.KindExchangeDelete:  "exchange-delete",
	entry.KindExchangeBind:    "exchange-bind",
	entry.KindExchangeUnbind:  "exchange-unbind",
	entry.KindQueueDeclare:    "queue",
	entry.KindQueueDelete:     "queue-delete",
	entry.KindQueuePurge:      "purge",
	entry.KindRemove:          "remove",
	entry.KindDelayEnd:        "delay-end",
	entry.KindStreamTruncate:  "truncate",
	entry.KindTally:           "tally",
	entry.KindQueueBind:       "bind",
	entry.KindQueueUnbind:     "unbind",
	entry.KindConsume:         "consume",
	entry.KindCancel:          "cancel",
	entry.KindGet:             "get",
	entry.KindDrain:           "drain",
	entry.KindCredit:          "credit",
	entry.KindDischarge:       "discharge",
	entry.KindPublish:         "publish",
	entry.KindFragment:        "fragment",
	entry.KindMove:            "move",
	entry.KindPositionSet:     "position",
	entry.KindQueuePause:      "pause",
	entry.KindSettle:          "settle",
	entry.KindRecover:         "recover",
	entry.KindVhostPut:        "vhost-put",
	entry.KindVhostBury:       "vhost-bury",
	entry.KindVhostFound:      "vhost-found",
	entry.KindUserPut:         "user",
	entry.KindPermissionSet:   "permit",
	entry.KindTxSelect:        "tx-select",
	entry.KindTxCommit:        "tx-commit",
	entry.KindTxRollback:      "tx-rollback",
}

var codeNames = map[core.Code]string{core.CodeNoRoute: "no-route", core.CodeAccessRefused: "access-refused", core.CodeNotFound: "not-found",
	core.CodeResourceLocked: "resource-locked", core.CodePreconditionFailed: "precondition-failed", core.CodeSyntaxError: "syntax-error",
	core.CodeChannelError: "channel-error", core.CodeNotAllowed: "not-allowed", core.CodeNotImplemented: "not-implemented",
	core.CodeInternalError: "internal-error"}

// Format prints an effect on one line.
func Format(e *core.Effect) string {
	where := fmt.Sprintf("s%d", e.Session)
	if e.Channel != 0 {
		where += fmt.Sprintf(".%d", e.Channel)
	}
	switch e.Kind {
	case core.EffectNode:
		n := e.NodeChange()
		return fmt.Sprintf("node %d incarnation %d nonce %d", n.Node, n.Incarnation, n.Nonce)
	case core.EffectAdvanced:
		return fmt.Sprintf("s%d advanced to %q, effects=%d", e.Session, e.Record, e.Tag)
	case core.EffectSynced:
		return fmt.Sprintf("node %d synced", e.Node)
	case core.EffectReply:
		if e.Session == 0 {
			where = fmt.Sprintf("request %d of node %d", e.Request, e.Node)
		}
		return fmt.Sprintf("%s %s ok%s", where, kindNames[e.Command], counts(e))
	case core.EffectRefused:
		if e.Session == 0 {
			where = fmt.Sprintf("request %d of node %d", e.Request, e.Node)
		}
		return fmt.Sprintf("%s %s refused %s: %s", where, kindNames[e.Command], codeNames[e.Code], e.Text)
	case core.EffectAttached:
		a := e.Attached()
		return fmt.Sprintf("%s attached to node %d, epoch %s, request %d%s", where, a.Node, epochText(a.Epoch), a.Attempt, attachedText(a))
	case core.EffectDetached:
		if e.Command != entry.KindNone {
			where += fmt.Sprintf(" of node %d, epoch %s,", e.Node, epochText(e.Epoch))
		}
		return fmt.Sprintf("%s detached: %s", where, e.Text)
	case core.EffectStatus:
		if e.Status == nil {
			return fmt.Sprintf("s%d.%d echo %q", e.Session, e.Channel, e.Text)
		}
		return where + " status" + statusText(e.Status)
	case core.EffectConfirmed:
		return fmt.Sprintf("%s confirmed %d", where, e.Count)
	case core.EffectNacked:
		return fmt.Sprintf("%s refused %d", where, e.Count)
	case core.EffectReturned:
		return fmt.Sprintf("%s returned %s%s", where, e.Text, contentText(e))
	case core.EffectDelivered:
		return fmt.Sprintf("%s delivered %d to %s%s%s", where, e.Tag, e.Name, contentText(e), deliveryFlags(e))
	case core.EffectGot:
		return fmt.Sprintf("%s got %d%s%s, %d left", where, e.Tag, contentText(e), deliveryFlags(e), e.Messages)
	case core.EffectGetEmpty:
		return where + " got nothing"
	case core.EffectActive:
		return fmt.Sprintf("%s active %v, %d ready", where, e.Active, e.Messages)
	case core.EffectReading:
		return where + readingText(e.Reading())
	case core.EffectTimedOut:
		return fmt.Sprintf("%s consumer %s timed out", where, e.Name)
	case core.EffectConsumerCancelled:
		return fmt.Sprintf("%s consumer %s cancelled", where, e.Name)
	}
	return fmt.Sprintf("%s effect %d", where, e.Kind)
}

var stepNames = map[core.StepKind]string{
	core.StepPublished:    "published",
	core.StepDelivered:    "delivered",
	core.StepAccepted:     "accepted",
	core.StepRejected:     "rejected",
	core.StepReturned:     "returned",
	core.StepExpired:      "expired",
	core.StepDropped:      "dropped",
	core.StepDeadLettered: "dead-lettered",
}

// stepText formats a trace step, with the node that reports it.
func stepText(x *core.Step) string {
	text := fmt.Sprintf("trace %s on node %d: #%d %s", x.Trace, x.Node, x.Number, stepNames[x.Kind])
	if x.Queue != "" {
		text += " " + x.Queue
	}
	for _, f := range []struct {
		name string
		n    uint64
	}{{"attempt", uint64(x.Attempt)}, {"tag", x.Tag}, {"queues", uint64(x.Queues)}, {"as", x.Letter}} {
		if f.n != 0 {
			text += fmt.Sprintf(" %s %d", f.name, f.n)
		}
	}
	if x.Multiple {
		text += " multiple"
	}
	if x.Fault != "" {
		text += fmt.Sprintf(" (%s)", x.Fault)
	}
	return text + "\n"
}

func epochText(epoch uint64) string {
	if generation, counter := core.EpochParts(epoch); generation != 0 {
		return fmt.Sprintf("%d.%d", generation, counter)
	}
	return strconv.FormatUint(epoch, 10)
}

func attachedText(a core.Attached) string {
	text := ""
	if a.State != core.StateNew {
		text = fmt.Sprintf(", %s, in-flight %d", a.State, a.InFlight)
	}
	if a.Released > 0 {
		text += fmt.Sprintf(", released %d", a.Released)
	}
	if a.Address != "" {
		text += ", address " + a.Address
	}
	return text
}

func readingText(r core.Reading) string {
	if r.Ended {
		return fmt.Sprintf(" reader %s is over", r.Consumer)
	}
	if r.Offset == core.NoTurn {
		return fmt.Sprintf(" reader %s waits for its turn", r.Consumer)
	}
	text := fmt.Sprintf(" reader %s of stream %d begins with %d", r.Consumer, uint32(r.Stream), r.Offset)
	if r.Turn != 0 {
		text += fmt.Sprintf(" in turn %d", r.Turn)
	}
	if r.NotBefore != 0 {
		text += fmt.Sprintf(", or what came at %d", r.NotBefore)
	}
	return text
}

func statusText(x *core.SessionStatus) string {
	text := fmt.Sprintf(" %s expiry=%d in-flight=%d released=%d", x.State, x.Expiry, x.InFlight, x.Released)
	for _, h := range x.Channels {
		text += fmt.Sprintf(", channel %d highest %d in flight %v", h.Number, h.Highest, h.InFlight)
	}
	for _, p := range x.Publishers {
		text += fmt.Sprintf(", publisher %s last %d", p.Name, p.Last)
	}
	return text
}

func counts(e *core.Effect) string {
	switch e.Command {
	case entry.KindQueueDeclare:
		return fmt.Sprintf(" %s messages=%d consumers=%d", e.Name, e.Messages, e.Consumers)
	case entry.KindTally:
		return fmt.Sprintf(" total=%d", e.Count)
	case entry.KindQueueDelete, entry.KindQueuePurge, entry.KindRemove, entry.KindDelayEnd, entry.KindStreamTruncate:
		return fmt.Sprintf(" messages=%d", e.Messages)
	case entry.KindMove:
		return fmt.Sprintf(" moved=%d left=%d", e.Messages, e.Consumers)
	case entry.KindConsume, entry.KindCancel:
		return " " + e.Name
	case entry.KindDrain:
		return fmt.Sprintf(" unsettled=%d auto-ack=%t", e.Count, e.NoAck)
	case entry.KindCredit:
		return fmt.Sprintf(" given=%d left=%d messages=%d", e.Tag, e.Count, e.Messages)
	}
	return ""
}

// contentText is the message's number, and its body where the effect carries it.
func contentText(e *core.Effect) string {
	text := fmt.Sprintf(" #%d", e.Number)
	var r message.Record
	if e.Record != nil && message.ParseRecord(e.Record, &r) == nil {
		text += fmt.Sprintf(" %q", r.Body)
	}
	if e.Extra != nil {
		text += extraText(e)
	}
	if len(e.Parts) > 0 {
		text += fmt.Sprintf(" with %d parts", len(e.Parts))
	}
	return text
}

// extraText formats the data that the broker added to a delivery.
func extraText(e *core.Effect) string {
	x := e.Extra
	text := ""
	if x.Waited {
		text += " delayed"
	}
	if x.Moved {
		text += fmt.Sprintf(" by %q key %q, first death %s of %s, deaths", x.Exchange, x.RoutingKey, x.FirstReason, x.FirstQueue)
		for _, d := range x.Deaths {
			text += fmt.Sprintf(" %s of %s x%d", d.Reason, d.Queue, d.Count)
		}
	}
	if x.Counted && x.Failed > 0 {
		text += fmt.Sprintf(" failed %d", x.Failed)
	}
	if x.Acquired > x.Failed {
		text += fmt.Sprintf(" acquired %d", x.Acquired)
	}
	if x.EarlierFailures > 0 {
		text += fmt.Sprintf(" failed earlier %d", x.EarlierFailures)
	}
	remarks, _ := message.ParseTable(x.Remarks)
	for _, f := range remarks {
		text += fmt.Sprintf(" %s=%v", f.Key, f.Value)
	}
	return text
}

func deliveryFlags(e *core.Effect) string {
	text := ""
	for _, f := range []struct {
		set  bool
		name string
	}{{e.Redelivered, " redelivered"}, {e.NoAck, " no-ack"}, {e.Windowed, " windowed"}} {
		if f.set {
			text += f.name
		}
	}
	return text
}

func (d *Driver) state() string {
	var out strings.Builder
	for _, v := range d.Machine.Vhosts() {
		for _, q := range Queues(&d.Machine.View, v.Name) {
			waiting := ""
			if q.Waiting > 0 {
				waiting = fmt.Sprintf(" waiting=%d", q.Waiting)
			}
			fmt.Fprintf(&out, "queue %s ready=%d unacked=%d%s consumers=%d bytes=%d%s\n",
				q.Name, q.Ready, q.Unacknowledged, waiting, q.Consumers, q.ReadyBytes,
				strings.TrimRight(" "+q.Policy+" "+q.OperatorPolicy, " "))
		}
		for _, c := range Consumers(&d.Machine.View, v.Name) {
			waits := ""
			if !c.Active {
				waits = " waits"
			}
			fmt.Fprintf(&out, "consumer %s of %s on s%d.%d in-flight=%d%s\n", c.Tag, c.Queue, c.Session, c.Channel, c.InFlight, waits)
		}
		for _, s := range Sessions(&d.Machine.View, v.Name) {
			where := fmt.Sprintf("on node %d", s.Node)
			if !s.Attached {
				where = fmt.Sprintf("detached until %d", s.ExpiresAt)
			}
			fmt.Fprintf(&out, "session s%d %s channels=%d in-flight=%d\n", s.ID, where, s.Channels, s.InFlight)
		}
	}
	return out.String()
}

func (d *Driver) topology() string {
	var out strings.Builder
	for _, v := range d.Machine.Vhosts() {
		for _, x := range Exchanges(&d.Machine.View, v.Name) {
			if x.Name != "" && !strings.HasPrefix(x.Name, "amq.") {
				fmt.Fprintf(&out, "exchange %s %s\n", x.Name, x.Type)
			}
		}
		for _, b := range Bindings(&d.Machine.View, v.Name) {
			fmt.Fprintf(&out, "binding %s -> %s key=%q\n", b.Source, b.Destination, b.Key)
		}
	}
	return out.String()
}

func (d *Driver) registry() string {
	var out strings.Builder
	for _, v := range d.Machine.RegisteredVhosts() {
		deadLettered := ""
		if v.Deleted {
			deadLettered = " buried"
		}
		fmt.Fprintf(&out, "vhost %s id=%s group=%d description=%q tags=%v type=%q%s\n",
			v.Name, v.ID, v.Group, v.Description, v.Tags, v.QueueType, deadLettered)
	}
	for _, p := range d.Machine.Permissions() {
		fmt.Fprintf(&out, "%s may %q %q %q in %s\n", p.User, p.Configure, p.Write, p.Read, p.Vhost)
	}
	for _, v := range d.Machine.HeldVhosts() {
		fmt.Fprintf(&out, "held: %s id=%s type=%q\n", v.Name, v.ID, v.QueueType)
	}
	return out.String()
}

// RunScript runs a file of scripts. Each setup starts a case with a new state machine, which is audited after
// every entry. interrupt, unless it is nil, runs before every entry.
func RunScript(t *testing.T, path string, interrupt func(*Driver)) {
	var d *Driver
	datadriven.RunTest(t, path, func(t *testing.T, x *datadriven.TestData) string {
		if d == nil || x.Cmd == "setup" {
			d = New(t)
			if x.HasArg("released") {
				d = NewReleased(t)
			}
			d.Audit = (*core.Machine).Audit
			if interrupt != nil {
				d.Interrupt = func() { interrupt(d) }
			}
		}
		return d.Script(x)
	})
}
