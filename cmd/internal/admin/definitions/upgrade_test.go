package definitions

import (
	"strings"
	"testing"
)

func TestAShovelThatAnOlderVersionExportedKeepsItsVhost(t *testing.T) {
	const shovel = `"parameters":[{"component":"shovel","vhost":"prod","name":"s","value":{"src-uri":"amqp://","dest-uri":"amqp://h/v"}}]`
	for header, want := range map[string]string{
		`"product_name":"Understudy"`:                              `"src-uri":"amqp:///prod"`,
		`"product_name":"Understudy","understudy_feature_level":3`: `"src-uri":"amqp://"`,
		`"product_name":"RabbitMQ"`:                                `"src-uri":"amqp://"`,
	} {
		f, err := Read("", Source{Text: []byte("{" + shovel + "," + header + "}")})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(f.Parameters[0].Value); !strings.Contains(got, want) || !strings.Contains(string(f.Text()), want) {
			t.Errorf("with %s the shovel is %s, and as text %s; want %s", header, got, f.Text(), want)
		}
	}
}
