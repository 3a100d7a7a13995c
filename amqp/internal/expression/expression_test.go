package expression

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func sample() *Message {
	return &Message{Head: amqp10.Head{
		Properties: amqp10.Append(nil, amqp10.List{uint64(7), nil, nil, "order.new"}),
		ApplicationProperties: amqp10.Append(nil, amqp10.Map{
			{Key: "n", Value: int8(3)},
			{Key: "a b", Value: "it's"},
			{Key: "long", Value: strings.Repeat("a", 100_000)},
			{Key: "bytes", Value: amqp10.Binary{0xab}},
		}),
	}}
}

func TestSQLHasThreeTruthValues(t *testing.T) {
	for want, list := range map[string][]string{
		"true": {
			"n / 2 = 1.5", "n % 2 = 1", "-n + 2 * 2 = 1", `[a b] = "it's"`, "[a b] = 'it''s'",
			"p.subject > 'order'", "p.message_id IN (1, n + 4)", "bytes = 0xAB",
			"none = 1 OR TRUE", "none IS NULL", "h.priority = 4", "UTC() > 1.0E12",
			"p.subject LIKE 'order!._e%' ESCAPE '!'", "9223372036854775807 + n > 0", "n <> 'a'",
		},
		"false":   {"none = 1 AND FALSE", "n < 'a'", "n NOT IN (3)", "a.n IS NULL", "NOT n = 3"},
		"unknown": {"none = 1", "n / 0 = 1", "n LIKE '3'", "none IN (1)", "none = 1 OR FALSE", "n"},
	} {
		for _, text := range list {
			got := "unknown"
			for value, wrapped := range map[string]string{"true": text, "false": "NOT (" + text + ")"} {
				if f, err := SQL(wrapped); err != nil {
					t.Errorf("%s: %v", wrapped, err)
				} else if f(sample()) {
					got = value
				}
			}
			if got != want {
				t.Errorf("%s is %s, want %s", text, got, want)
			}
		}
	}
}

func TestInvalidExpressionsAreErrors(t *testing.T) {
	for _, value := range []any{
		"", "n =", "n = 1 and TRUE", "(n", "'open", "n NOT 1", "p.none = 1", "x.y = 1",
		"n LIKE n", "n LIKE 'a' ESCAPE 'ab'", "1.0E999 > n", "date = 1", 1,
		strings.Repeat("(", tokensMax) + "n", "'" + strings.Repeat("a", charactersMax) + "'",
	} {
		if _, err := SQL(value); err == nil {
			t.Errorf("the SQL %.40v is accepted", value)
		}
	}
	for _, value := range []any{
		nil, amqp10.Map{}, make(amqp10.Map, fieldsMax+1), amqp10.Map{{Key: 1}}, amqp10.Map{{Key: "none"}},
		amqp10.Map{{Key: "to", Value: "&x"}}, amqp10.Map{{Key: "to", Value: amqp10.List{}}},
	} {
		if _, err := Properties(value); err == nil {
			t.Errorf("the properties %v are accepted", value)
		}
	}
}

func TestALikeThatReachesItsLimitSaysSo(t *testing.T) {
	f, err := SQL("long LIKE '%b'")
	if m := sample(); err != nil || f(m) || !m.GaveUp {
		t.Errorf("error %v, gave up %v", err, m.GaveUp)
	}
}

func FuzzSQL(f *testing.F) {
	f.Add("NOT n % 2 IN (1, -0x00) OR [a b] NOT LIKE 'i%' ESCAPE '!' AND p.subject IS NOT NULL")
	m := sample()
	f.Fuzz(func(t *testing.T, text string) {
		if filter, err := SQL(text); err == nil {
			if both, err := SQL("(" + text + ") AND NOT (" + text + ")"); err == nil && both(m) && !strings.Contains(text, "UTC") {
				t.Errorf("%q is both %v and its opposite", text, filter(m))
			}
		}
	})
}
