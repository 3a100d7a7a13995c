package amqp091go

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// A client that has lost its node immediately redeclares its exclusive queue at another node. The
// queue belongs to the lost connection until the cluster declares that node down. A 405 in the
// meantime would end many programs, so the declaration waits. The client's other channels do not.
func TestAnExclusiveQueueOfADeadNodesClientIsDeclaredAgainWithoutARefusal(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	dying, surviving := broker{cluster.Node(1).URL()}, broker{cluster.Node(2).URL()}
	must(t, declareMine(dying.channel(t)))
	if err := declareMine(surviving.channel(t)); err == nil || err.(*amqp.Error).Code != amqp.ResourceLocked {
		t.Fatalf("while its owner lives: %v, want 405", err)
	}
	cluster.Node(1).Kill9()
	killed := time.Now()
	conn := surviving.connect(t)
	ch, declared := open(t, conn), make(chan error, 1)
	go func() { declared <- declareMine(ch) }()
	for published := 0; ; published++ {
		publishConfirmed(t, conn, "", "nowhere", "x")
		select {
		case err := <-declared:
			if err != nil || published == 0 {
				t.Errorf("after its owner's node died: %v; %d publishes were confirmed meanwhile", err, published)
			}
			t.Logf("declared %v after the kill, %d publishes meanwhile", time.Since(killed).Round(time.Millisecond), published)
			return
		default:
		}
	}
}

func declareMine(ch *amqp.Channel) error {
	_, err := ch.QueueDeclare("mine", false, true, true, false, nil)
	return err
}
