package amqp_test

import "testing"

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
