package management_test

import (
	"encoding/json"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestMessagesAreSeenWithoutBeingTouched(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	big := strings.Repeat("0123456789", 200_000) // the body spans several commands
	const messages = "/api/queues/%2F/q/messages"
	steps := []exchange{{"PUT", "/api/queues/%2F/q", `{"arguments":{"x-max-priority":5}}`, 201, ""}}
	for _, body := range []string{
		`"payload":"one","properties":{"headers":{"k":[1,"v"]}}`, `"payload":"/w==","payload_encoding":"base64"`,
		`"payload":"` + big + `"`, `"payload":"first","properties":{"priority":3}`,
	} {
		steps = append(steps, exchange{"POST", publishTo, `{"routing_key":"q",` + body + `}`, 200, `{"routed":true}`})
	}
	talk(t, n, append(steps, []exchange{
		{"GET", messages + "?count=3", "", 200, `{"total":4,"messages":[{"place":0,"number":4,"handle":"m4.`},
		{"GET", messages + "?count=3", "", 200,
			`"payload_bytes":5,"redelivered":false,"exchange":"","routing_key":"q","message_count":3,"properties":{"priority":3},"payload":"first","payload_encoding":"string"},{"place":1,"number":1,`},
		{"GET", messages + "?count=3", "", 200,
			`"payload_bytes":3,"redelivered":false,"exchange":"","routing_key":"q","message_count":2,"properties":{"headers":{"k":[1,"v"]}},"payload":"one","payload_encoding":"string"},{"place":2,"number":2,`},
		{"GET", messages + "?count=3", "", 200,
			`"payload_bytes":1,"redelivered":false,"exchange":"","routing_key":"q","message_count":1,"properties":{},"payload":"/w==","payload_encoding":"base64"}]}`},
		{"GET", messages + "?from=3&truncate=12", "", 200,
			`"payload_bytes":2000000,"redelivered":false,"exchange":"","routing_key":"q","message_count":0,"properties":{},"payload":"012345678901","payload_encoding":"string"}]}`},
		{"GET", messages + "?from=3&truncate=1048576", "", 200, `"payload":"` + big[:1<<20] + `"`},
		{"GET", messages + "?from=4", "", 200, `{"total":4,"messages":[]}`},
		{"GET", "/api/queues/%2F/none/messages", "", 404, "no queue 'none'"},
		{"POST", getFrom, `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 200,
			`"redelivered":false,"exchange":"","routing_key":"q","message_count":3`},
		{"GET", messages + "?count=1", "", 200, `"redelivered":true`},
		{"PUT", "/api/users/reader", `{"password":"secret","tags":"management"}`, 201, ""},
		{"PUT", "/api/permissions/%2F/reader", `{"configure":"","write":".*","read":"^r"}`, 201, ""},
	}...))
	talkAs(t, n, "reader:secret", []exchange{{"GET", messages, "", 403, "read access to queue 'q' in vhost '/' refused for user 'reader'"}})
}

func TestTheHolderOfAMessageIsShown(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	for _, body := range []string{"one", "two"} {
		send(t, client, "q", body)
	}
	c, err := amqp.DialConfig("amqp://guest:guest@"+address(n, "amqp"), amqp.Config{
		Properties: amqp.Table{"x-session-id": "s1", "connection_name": "holder"},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	held, err := ch.Consume("q", "ctag", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if d := <-held; d.Ack(false) != nil {
		t.Fatal("no acknowledgement")
	}
	<-held
	var rows []api.Delivery
	read := func(path string) []api.Delivery {
		status, text := ask(t, n, path)
		if err := json.Unmarshal([]byte(text), &rows); status != 200 || err != nil {
			t.Fatalf("%s: %d %s", path, status, text)
		}
		return rows
	}
	eventually(t, "one is held", func() bool { return len(read("/api/queues/%2F/q/unacked")) == 1 })
	if x := rows[0]; x.Number != 2 || x.Queue != (api.QueueRef{Name: "q", Vhost: "/"}) ||
		x.DeliveryTag != 2 || x.ConsumerTag != "ctag" || x.User != "guest" ||
		x.Session == nil || *x.Session != "s1" || x.ChannelDetails.Number != 1 ||
		x.ChannelDetails.Node != "understudy@1" || x.Since == 0 || x.Size == 0 {
		t.Errorf("held is %+v", x)
	}
	if of := read("/api/sessions/%2F/s1/deliveries?count=1"); len(of) != 1 || of[0].Number != 2 {
		t.Errorf("the session holds %+v", of)
	}
}
