package framestest

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

var methods = map[string]wire.Method{
	"open": &wire.ChannelOpen{}, "open-ok": &wire.ChannelOpenOk{}, "close": &wire.ChannelClose{}, "close-ok": &wire.ChannelCloseOk{},
	"declare": &wire.QueueDeclare{}, "declare-ok": &wire.QueueDeclareOk{}, "exclusive": &wire.QueueDeclare{Exclusive: true},
	"consume": &wire.BasicConsume{}, "auto-ack": &wire.BasicConsume{NoAck: true}, "cancel": &wire.BasicCancel{}, "get": &wire.BasicGet{},
	"get-ok": &wire.BasicGetOk{}, "return": &wire.BasicReturn{}, "stream": &wire.BasicDeliver{DeliveryTag: 3 << 51},
	"publish": &wire.BasicPublish{}, "deliver": &wire.BasicDeliver{}, "ack": &wire.BasicAck{}, "select": &wire.TxSelect{},
	"commit": &wire.TxCommit{}, "rollback": &wire.TxRollback{}, "goodbye": &wire.ConnectionClose{}, "goodbye-ok": &wire.ConnectionCloseOk{},
	"secret": &wire.ConnectionUpdateSecret{NewSecret: []byte("new")},
}

var word = regexp.MustCompile(`^(?:(\d+):)?([a-z-]+)(\d*)$`)

// Encode returns the frames of words with commas between them. Besides the methods, it knows heartbeat, note, header and body.
// begin is a publish with its header, message also has the body, and delivery is the same from a node.
func Encode(words string) (b []byte) {
	for text := range strings.SplitSeq(words, ",") {
		parts := word.FindStringSubmatch(text)
		number, err := strconv.Atoi(parts[1])
		name := parts[2]
		if err != nil && !strings.HasPrefix(name, "goodbye") && name != "secret" && name != "heartbeat" {
			number = 1
		}
		size, _ := strconv.Atoi(parts[3])
		switch channel := uint16(number); name {
		case "header":
			b = wire.AppendHeader(b, channel, 60, uint64(size), []byte{0, 0})
		case "body":
			b = wire.End(append(wire.Begin(b, wire.FrameBody, channel), strings.Repeat("x", size)...), len(b))
		case "heartbeat":
			b = wire.End(wire.Begin(b, wire.FrameHeartbeat, channel), len(b))
		case "note":
			b = exact.Append(b, &exact.Note{})
		case "begin", "message", "delivery":
			format := map[string]string{"begin": "#publish,#header$", "message": "#begin$,#body$",
				"delivery": "#deliver,#header$,#body$"}[name]
			b = append(b, Encode(strings.NewReplacer("#", fmt.Sprint(channel, ":"), "$", fmt.Sprint(max(size, 1))).Replace(format))...)
		default:
			b = wire.AppendMethod(b, channel, methods[name])
		}
	}
	return b
}

// Describe returns a word for each frame. A mandatory publish ends with "!", and a piece that more will follow with "+".
func Describe(b []byte) string {
	var words []string
	for _, f := range frames.Of(b) {
		text := describe(f)
		if f.Channel > 1 {
			text = fmt.Sprint(f.Channel, ":", text)
		}
		words = append(words, text)
	}
	return strings.Join(words, ",")
}

func describe(f *frames.Frame) string {
	var piece exact.Piece
	var publish wire.BasicPublish
	var goodbye wire.ConnectionClose
	for _, x := range []exact.Frame{new(exact.Hello), new(exact.Receipt), new(exact.Requests), new(exact.Note)} {
		if exact.Decode(&f.Frame, x) {
			return fmt.Sprintf("%s(%s)", reflect.TypeOf(x).Elem().Name(), Changes(reflect.Zero(reflect.TypeOf(x).Elem()).Interface(), x))
		}
	}
	switch id := f.ID(); {
	case f.Type == wire.FrameHeader:
		return fmt.Sprint("header", f.BodySize())
	case f.Type == wire.FrameBody:
		return fmt.Sprint("body", len(f.Payload))
	case f.Type == wire.FrameHeartbeat:
		return "heartbeat"
	case id == exact.PieceID && exact.DecodeArguments(f.Arguments(), &piece):
		return fmt.Sprint("piece", len(piece.Data), map[bool]string{true: "+"}[piece.More])
	case id == wire.IDBasicPublish && publish.Decode(f.Arguments()) == nil && publish.Mandatory:
		return "publish!"
	case f.Decode(&goodbye):
		return fmt.Sprintf("goodbye(%s)", frames.Reason(&frames.Closure{ConnectionClose: goodbye}))
	case id == wire.IDConnectionCloseOk:
		return "goodbye-ok"
	}
	_, name, _ := strings.Cut(f.ID().String(), ".")
	return name
}

// Changes lists the fields of a struct that differ from those of an earlier one, with their new values. now may be a pointer.
func Changes(earlier, now any) string {
	var list []string
	was, is := reflect.ValueOf(earlier), reflect.Indirect(reflect.ValueOf(now))
	for i := range is.NumField() {
		switch name, value := is.Type().Field(i).Name, fmt.Sprint(is.Field(i)); value {
		case fmt.Sprint(was.Field(i)):
		case "true":
			list = append(list, name)
		case "false":
			list = append(list, "!"+name)
		default:
			list = append(list, name+"="+value)
		}
	}
	return strings.Join(list, " ")
}
