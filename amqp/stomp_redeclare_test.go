package amqp_test

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

func TestSTOMPDeclaresAQueueAgainWheneverItCanHaveGone(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c := r.connect()
		leave := stompFrame("UNSUBSCRIBE", "id:1")
		c.do(stompSubscribe("1", "page", "auto-delete:true"), leave)
		r.holds()
		c.do(stompSubscribe("1", "page", "auto-delete:true"), leave, stompSubscribe("1", "page"), leave)
		r.holds() // the earlier headers still apply
		c.do(stompSend("page", "kept"))
		r.holds("page 1 0")

		other := r.connect()
		other.do(stompSubscribe("1", "/amq/queue/page"), leave)
		r.holds()
		c.do(stompSubscribe("1", "page"), leave)

		c.do(stompSubscribe("1", "page", "x-max-length:1"), leave, stompSend("page", "a"), stompSend("page", "b"))
		r.holds("page 1 0")
	})
}

func TestSTOMPGivesNoReceiptForAQueueThatHasGone(t *testing.T) {
	withSTOMP(t, func(r *stompRig) {
		c, other := r.connect(), r.connect()
		remove := []stomptest.Frame{stompSubscribe("1", "/amq/queue/page"), stompFrame("UNSUBSCRIBE", "id:1")}
		c.do(stompSend("stays", ""), stompSend("page", "", "auto-delete:true", "x-max-length:1"))
		other.do(remove...)
		c.post(stompSend("stays", "", "receipt:1"), stompSend("page", "", "receipt:2"), stompSend("stays", "", "receipt:3"))
		c.replies("RECEIPT map[receipt-id:1", "Message rejected receipt-id:2", "RECEIPT map[receipt-id:3")
		c.do(stompSend("page", "again"), stompSend("page", "the first headers still apply"))
		r.holds("page 1 0", "stays 3 0")

		other.do(remove...)
		c.post(stompSend("page", "without a receipt"))
		r.holds("stays 3 0")
		c.do(stompSend("page", "later"))
		r.holds("page 1 0", "stays 3 0")

		other.do(remove...)
		time.Sleep(time.Second)
		c.post(stompSend("page", "without a receipt, but not concurrent"))
		r.holds("page 1 0", "stays 3 0")

		other.do(remove...)
		c.post(stompFrame("BEGIN", "transaction:t"), stompSend("page", "", "transaction:t"), stompFrame("COMMIT", "transaction:t"))
		c.replies("is unroutable", "EOF")
	})
}
