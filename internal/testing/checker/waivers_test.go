package checker

import "testing"

func TestOnlyMessagesConfirmedWhileWritesWereLostMayBeMissing(t *testing.T) {
	h := NewHistory()
	p, _ := h.Producer()
	for i, at := range []Time{10, 20, 30} {
		p.Settle(p.Publish(Attempt{ID: ID{byte(i)}, Seq: uint64(i), Queue: "q"}), Confirmed, at)
	}
	h.LoseWrites(15, 25)
	if report := Check(h, nil); report.Lost != 2 || report.Unknown != 1 {
		t.Errorf("got %v, want 2 lost and 1 unknown", report)
	}
}

func TestOrderIsWaivedForOneQueueOnly(t *testing.T) {
	h := NewHistory()
	p, _ := h.Producer()
	c := h.Consumer(false)
	for i, queue := range []string{"ordered", "waived"} {
		for _, seq := range []byte{2, 1} {
			id := ID{byte(i), seq}
			p.Publish(Attempt{ID: id, Seq: uint64(seq), Queue: queue})
			c.Deliver(Delivery{ID: id, Queue: queue, At: Time(len(c.Deliveries) + 1)})
		}
	}
	h.WaiveOrder("waived")
	if report := Check(h, nil); report.Disorder != 1 {
		t.Errorf("got %v, want 1 message out of order", report)
	}
}
