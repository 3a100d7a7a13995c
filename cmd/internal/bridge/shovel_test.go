package bridge

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestAShovelsFaultsAreReportedAtOnceInRabbitMQsWords(t *testing.T) {
	const ends = `"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://h","dest-queue":"r"`
	for _, c := range []struct{ value, want string }{ // want is the error, "" for none
		{`{` + ends + `}`, ""},
		{`{` + ends + `,"ack-mode":"no-ack","src-delete-after":"queue-length","dest-exchange":null,"src-queue-args":[],"prefetch-count":0}`, ""},
		{`{"src-protocol":"local","src-uri":["amqp:///a%2Fb"],"src-exchange":"x","src-exchange-key":"#","dest-protocol":"amqp10","dest-uri":"amqps://u:p@h:1?verify=verify_none","dest-address":"/queues/q",
			"dest-properties":{"subject":"s"},"dest-application-properties":{"a":"b"},"dest-message-annotations":{"x-a":"b"}}`, ""},
		{`7`, "JSON object"}, {`{`, "JSON object"}, {`null`, "JSON object"},
		{`{}`, `Key "src-uri" not found in s|Key "dest-uri" not found in s|Must specify 'src-exchange' or 'src-queue'`},
		{`{` + ends + `,"src-exchange":"x","dest-exchange":"y"}`,
			"Cannot specify 'src-exchange' and 'src-queue'|Cannot specify 'dest-exchange' and 'dest-queue'"},
		{`{` + ends + `,"ack-mode":"later"}`, `ack-mode should be one of ["on-confirm" "on-publish" "no-ack"], actually was "later"`},
		{`{` + ends + `,"ack-mode":"no-ack","delete-after":5}`, "Cannot specify 'no-ack' and numerical 'delete-after'"},
		{`{` + ends + `,"src-delete-after":-1}`,
			`should be a number greater than or equal to 0, "never" or "queue-length", actually was -1`},
		{`{` + ends + `,"src-prefetch-count":"many","reconnect-delay":1.5,"dest-add-forward-headers":"yes"}`,
			"src-prefetch-count should be a number|reconnect-delay should be a number|dest-add-forward-headers should be boolean"},
		{`{` + ends + `,"src-colour":"red"}`, `Unrecognised terms ["src-colour"] in s`},
		{`{` + ends + `,"dest-publish-properties":{"delivery_mode":9,"colour":"red"}}`,
			"delivery_mode should be a number from 0 to 2|Unrecognised terms"},
		{`{"src-uri":"http://h","src-queue":"q","dest-uri":["amqp://h/a/b",5],"dest-queue":"r"}`,
			"src-uri is not a valid URI|a vhost's name as %2F|dest-uri should be a URI"},
		{`{"src-uri":[],"src-queue":"q","dest-uri":"amqp://h"}`, "src-uri has no URI"},
		{`{"src-protocol":"amqp10","src-uri":"amqp://h","dest-uri":"amqp://h","src-delete-after":"queue-length"}`,
			`Key "src-address" not found|AMQP 1.0 does not report`},
		{`{"src-protocol":"local","src-uri":"amqp://h","src-queue":"q","dest-uri":"amqp://h"}`, "src-uri names a host"},
	} {
		err := Check(ComponentShovel, "s", []byte(c.value))
		if c.want == "" {
			if err != nil {
				t.Errorf("%s: %v", c.value, err)
			}
			continue
		}
		for _, want := range strings.Split(c.want, "|") {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", c.value, err, want)
			}
		}
	}
}

func TestNoErrorAndNoListingHasAPassword(t *testing.T) {
	for _, uri := range []string{
		"http://u:secret@h", "amqp://u:se%zzcret@h", "amqp://u:secret@h:port", "amqp://u:secret@h/a/b", "amqp://u:sec#ret@h",
	} {
		for _, value := range []string{`{"src-uri":"` + uri + `"}`, `{"src-queue":{"a":"` + uri + `"}}`, `{"ack-mode":"` + uri + `"}`} {
			if err := Check(ComponentShovel, "s", []byte(value)); err == nil || strings.Contains(err.Error(), "cret") {
				t.Errorf("%s: %v", value, err)
			}
		}
	}
	for value, want := range map[string]string{
		`{"a":"amqp:\/\/u:secret@h/v","b":["amqps://u:a:b@c@h"],"c":"amqp://h"}`: `{"a":"amqp://u:***@h/v","b":["amqps://u:***@h"],` +
			`"c":"amqp://h"}`,
		`{"n":12345678901234567890,"u":"amqp\u003a//u:secret@h"}`: `{"n":12345678901234567890,"u":"amqp://u:***@h"}`,
	} {
		if got := string(Redacted([]byte(value))); got != want {
			t.Errorf("%s becomes %s, want %s", value, got, want)
		}
	}
	p, err := parseURI("amqps://u:secret@h/a%2Fb", amqp091)
	if err != nil || p.String() != "amqps://h:5671/a%2Fb" {
		t.Errorf("%v, %v", p, err)
	}
}

func TestAShovelIntoItsOwnSourceIsFound(t *testing.T) {
	for _, c := range []struct {
		value string
		loop  bool
	}{
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///%2F","dest-queue":"q"}`, true},
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///v","dest-queue":"q"}`, false},
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///w","dest-queue":"q"}`, false},
		{`{"src-uri":"amqp://a","src-queue":"q","dest-uri":"amqp://a:5672","dest-queue":"q"}`, true},
		{`{"src-uri":"amqp://a","src-queue":"q","dest-uri":"amqp://b","dest-queue":"q"}`, false},
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://"}`, true},
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":"q"}`, true},
		{`{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":"r"}`, false},
		{`{"src-uri":"amqp://","src-exchange":"x","dest-uri":"amqp://","dest-exchange":"x"}`, true},
		{`{"src-uri":"amqp://","src-exchange":"x","dest-uri":"amqp://","dest-exchange":"y"}`, false},
	} {
		s, err := readShovel("s", []byte(c.value))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.circular("v"); (got != "") != c.loop {
			t.Errorf("%s: %q", c.value, got)
		}
	}
}

func TestAURICannotNameADeviceOrALargeFile(t *testing.T) {
	for _, option := range []string{"cacertfile", "certfile"} {
		p, err := parseURI("amqps://h?"+option+"=/dev/zero", amqp091)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.tls(); err == nil || !strings.Contains(err.Error(), "at most") {
			t.Errorf("%s: %v", option, err)
		}
	}
}

func TestReadingASourceStopsAtTheLimitOfHeldBytes(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		s, in := newSocket(t.Context(), near), make(chan *parcel, 3)
		defer s.abort()
		go func() {
			for range cap(in) {
				s.hand(&parcel{size: heldBytesMax/2 + 1}, in)
			}
		}()
		synctest.Wait()
		if len(in) != 2 {
			t.Fatalf("%d messages are read, want 2", len(in))
		}
		s.release(<-in)
		synctest.Wait()
		if len(in) != 2 {
			t.Error("a released message makes no room")
		}
	})
}
