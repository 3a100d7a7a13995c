package ledger

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/framestest"
	"github.com/understudy-mq/understudy/internal/facts"
)

// logOf describes the log. It abbreviates a message of one byte, and leaves out the heads of a large one's pieces.
func logOf(l *Ledger) string {
	all, _ := l.AppendFrom(nil, l.First, math.MaxUint64)
	return strings.NewReplacer("publish,header1,body1", "message", "publish!,header1,body1", "message!",
		"publish,header9,piece", "piece", "publish!,header9,piece", "piece", "publish,header12,piece", "piece").
		Replace(framestest.Describe(bytes.Join(all, nil)))
}

// do applies a word. One in capitals is an operation, and any other the frames of one read.
func do(l *Ledger, word string, value facts.Value) (result any) {
	switch word {
	case "WHOLE":
		l.Pieces = false
	case "STORED":
		l.Read, l.Stored = l.End, l.End
	case "REPLICATED":
		l.Replicated = l.Stored
	case "DROP":
		l.DropBefore(l.Stored)
	case "TRIM":
		l.DropBefore(l.StartOf(l.Stored))
	case "NOTE":
		l.AddNotes(framestest.Encode("note"))
	case "REPLY":
		f := frames.First(framestest.Encode(string(value)))
		l.NoteReply(Reply{f.Channel, f.ID()})
	case "SHOW":
		l.ShowHeaders(value.Number())
	case "END":
		return l.EndInput()
	case "HAND-OVER":
		l.HandOver()
	case "LOG":
		return logOf(l)
	case "HELD":
		return fmt.Sprintf("held=%d interleaved=%d expected=%d", l.Held(), l.Interleaved(), l.Expected())
	case "OFFSETS":
		return fmt.Sprintf("published=%d declared=%d requested=%d end=%d methods=%d %v",
			l.Published, l.Declared, l.Requested, l.End, l.UnreadMethods(), l.HasUnreplicated())
	case "REQUESTS":
		return framestest.Describe(l.AppendRequests(nil))
	case "RESULTS":
		return l.CommitsResults()
	case "COPY":
		to := New(l.sizes, new(atomic.Int64))
		count := l.Count(l.Stored)
		copied, partial := l.CopyPublishes(&to, l.Stored)
		return facts.Result(copied, facts.If(partial > 0, "partial", partial),
			facts.If(count != copied+partial, "counted", count), logOf(&to))
	default:
		buffer := framestest.Encode(word)
		for _, f := range frames.Of(buffer) {
			l.Accept(f)
		}
		l.EndRead()
		clear(buffer)
	}
	return nil
}

func check(t *testing.T, table facts.Table) {
	t.Helper()
	table.Check(t, func(situation string) string {
		var total atomic.Int64
		var results []any
		l := New(&Sizes{Large: 8, Piece: 4, Held: 5}, &total)
		l.Pieces = true
		for word, value := range facts.Words(situation) {
			results = append(results, do(&l, word, value))
		}
		if unstored := l.Count(l.Stored); l.Discard() != unstored || total.Load() != 0 || l.HasUnreplicated() {
			t.Errorf("given %q: a discard has miscounted %d publishes, or left %d bytes", situation, unstored, total.Load())
		}
		return facts.Result(results...)
	})
}

// A body of more than 8 bytes is large here. A method of a publish has 17 bytes, and its header 22.
func TestTheLogNeverEndsWithinAMessage(t *testing.T) {
	check(t, facts.Table{
		"open,message,ack LOG":                                        "open,message,ack",
		"publish header4 body2 LOG HELD":                              "held=41 interleaved=0 expected=0",
		"publish header4 body2 body0,body2 LOG HELD":                  "publish,header4,body2,body2 held=0 interleaved=0 expected=0",
		"publish,header0 LOG":                                         "publish,header0",
		"begin2,body1,2:message body1 LOG":                            "2:publish,2:header1,2:body1,publish,header2,body1,body1",
		"begin2,2:begin2,3:begin2 body2 3:body2 HELD LOG":             "held=39 interleaved=0 expected=0 publish,header2,body2,3:publish,3:header2,3:body2",
		"begin9,body2,body2 body5 LOG":                                "piece4+,piece5",
		"begin12,body4 body4 body4 LOG":                               "piece4+,piece4+,piece4",
		"begin9,2:begin9 HELD":                                        "held=78 interleaved=78 expected=18",
		"begin8,body6,2:begin8 LOG":                                   "publish,header8,piece6+",
		"begin4,header4 LOG":                                          "publish,header4,header4",
		"publish SHOW=999 LOG":                                        "",
		"WHOLE begin4 SHOW=999 LOG":                                   "",
		"begin4 SHOW=999 STORED TRIM LOG":                             "",
		"begin9,body4 2:begin9,2:body4 body5 STORED TRIM LOG":         "2:publish,2:header9,2:piece4+,piece5",
		"begin9,body4 2:begin9,2:body4 2:body5 body5 STORED TRIM LOG": "",
		"begin9,body4 body5 begin9,body4 STORED TRIM LOG":             "piece4+",
		"message STORED begin9,body4 DROP STORED TRIM LOG":            "piece4+",
		"begin8,body4 body4 LOG":                                      "publish,header8,body4,body4",
		"begin9,body3 LOG HELD":                                       "held=42 interleaved=0 expected=6",
		"begin9,body4 HELD body5 LOG":                                 "held=39 interleaved=0 expected=5 piece4+,piece5",
		"WHOLE begin9,body4 LOG body5 LOG":                            "publish,header9,body4,body5",
		"begin8,body3,2:begin8,2:body2 HELD LOG":                      "held=83 interleaved=83 expected=0",
		"begin8,body3,2:begin8,2:body3,3:publish LOG":                 "publish,header8,piece3+,2:publish,2:header8,2:piece3+",
		"begin8,body7 LOG":                                            "",
		"begin600000,body599999 LOG":                                  "publish,header600000,piece524288+,publish,header600000,piece75711+",
		"begin134217729 LOG":                                          "publish,header134217729",
		"begin134217728 LOG":                                          "",
		"begin4,ack LOG":                                              "publish,header4,ack",
		"publish,body1 LOG":                                           "publish,body1",
		"0:publish LOG":                                               "publish",
		"begin4 2:begin4 SHOW=999 SHOW=999 LOG":                       "publish,header4,piece0+,2:publish,2:header4,2:piece0+",
		"begin4 2:begin4 SHOW=1 LOG":                                  "publish,header4,piece0+",
		"begin4 2:publish END HELD LOG":                               "[1 2] held=0 interleaved=0 expected=0",
		"message declare NOTE OFFSETS":                                "published=39 declared=68 requested=68 end=85 methods=2 true",
		"message STORED commit OFFSETS":                               "published=60 declared=0 requested=60 end=60 methods=1 true",
		"message STORED REPLICATED OFFSETS":                           "... methods=0 false",
		"message STORED DROP ack OFFSETS LOG":                         "... methods=1 false ack",
		"message begin9,body4 STORED TRIM LOG":                        "piece4+", // a rescue needs the first pieces
		"begin9,body4 body5 STORED TRIM LOG":                          "",
		"begin9,body4 close STORED TRIM LOG":                          "",
		"begin9,body4 2:close STORED body5 TRIM COPY":                 "1 open,piece4+,piece5,close",
	})
}

func TestARescueCopiesEachWholePublishAndTransactionOnce(t *testing.T) {
	check(t, facts.Table{
		"message HAND-OVER LOG":                                "",
		"message STORED COPY":                                  "0",
		"message STORED declare,message,ack NOTE message COPY": "2 open,message!,close,open,message!,close",

		"2:message message COPY": "2 2:open,2:publish!,2:header1,2:body1,open,message!,close,2:close",

		"publish,header0 begin2,body1,body1 COPY": "2 open,publish!,header0,close,open,publish!,header2,body1,body1,close",

		"begin9,body4 body5 begin9,body4 body5 STORED begin9,body4 COPY": "0",
		"begin9,body4 2:message STORED body5 COPY":                       "1 open,piece4+,piece5,close",
		"begin9,body4 body5 begin9,body4 body5 COPY":                     "2 open,...piece5,close,open,piece4+,piece5,close",
		"message,select,ack,message,commit COPY":                         "1 partial 1 open,message!,close",
		"select,message begin9,body4 body5,commit COPY":                  "2 open,select,message!,piece4+,piece5,commit,close",
		"begin4,ack,body4 COPY":                                          "0",
		"begin9,body4 COPY":                                              "0",
		"begin9,body4 STORED DROP body5 COPY":                            "0 partial 1",
		"begin9,body4 close begin9,body4 body5 COPY":                     "1 open,piece4+,piece5,close",

		"select,message,message,commit,message,commit COPY": "3 " +
			"open,select,message!,message!,commit,close,open,select,message!,commit,close",

		"message,select,message COPY":                               "1 open,message!,close",
		"select,message,rollback,message,commit COPY":               "1 open,select,message!,commit,close",
		"select,message,close,open,message COPY":                    "1 open,message!,close",
		"select,ack,message,commit COPY":                            "0 partial 1", // its job would be done twice
		"select,ack,commit,message,commit COPY":                     "1 open,select,message!,commit,close",
		"select,message STORED message,commit COPY":                 "0 partial 1",
		"select,begin9,body4 STORED body5,commit COPY":              "1 open,select,piece4+,piece5,commit,close",
		"select,begin9,body4 STORED DROP body5,message,commit COPY": "0 partial 2",
	})
}

// channel.open has 13 bytes, queue.declare 20 and channel.close 19.
func TestANodeLearnsWhichRequestsHaveTheirReplies(t *testing.T) {
	check(t, facts.Table{
		"open,declare 2:open REQUESTS":                               "Requests(Channel=1),Requests(Channel=2 Unanswered=33)",
		"open,declare REPLY=open-ok REPLY=2:open-ok REQUESTS":        "Requests(Channel=1 Unanswered=13)",
		"open,message,ack REPLY=open-ok REPLY=declare-ok REQUESTS":   "",
		"declare,declare REPLY=declare-ok REQUESTS":                  "Requests(Channel=1 Unanswered=20)",
		"declare,close,open REPLY=close-ok REQUESTS":                 "Requests(Channel=1 Unanswered=39 Closed=20)",
		"declare,close-ok,open REPLY=open-ok REQUESTS":               "",
		"close,open REPLY=close-ok REPLY=open-ok REQUESTS":           "",
		"message close REPLY=close-ok REQUESTS":                      "Requests(Channel=1 Unanswered=67 Closed=48)",
		"ack,select,ack,message,commit RESULTS":                      "false",
		"declare REPLY=close-ok REQUESTS":                            "Requests(Channel=1)",
		"declare,close REPLY=close-ok REQUESTS STORED DROP REQUESTS": "Requests(Channel=1 Unanswered=39 Closed=20)",
		"select,ack,message,commit,message,commit 2:open RESULTS":    "true",
		"select,ack,message,commit,ack,commit RESULTS":               "false",
		"select,ack,message,commit 2:ack RESULTS":                    "false",
		"select,message,commit RESULTS":                              "false",
	})
}
