package amqp091go

import (
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestASettingBringsBackTheProductUnderstudyInBothProtocols(t *testing.T) {
	b := broker{harness.Start(t, harness.Options{Args: []string{"--product-name", "Understudy"}}).Node(1).URL()}
	c, err := amqp10.Dial(t.Context(), b.url, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	for protocol, p := range map[string]map[string]any{"0-9-1": b.connect(t).Properties, "1.0": c.Properties()} {
		if p["product"] != "Understudy" || p["version"] == nil || p["version"] != p["understudy"] {
			t.Errorf("AMQP %s has the server properties %v", protocol, p)
		}
	}
}
