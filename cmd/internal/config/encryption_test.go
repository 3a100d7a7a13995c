package config

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

const sampleKey = "dGhlIGZpcnN0IGtleSwgb2YgMzIgY2hhcmFjdGVycy4="

func TestMisplacedEncryptionKeysAreRefusedAndNotShown(t *testing.T) {
	for _, c := range []struct{ file, command, want string }{
		{"keys", "cat keys", "cannot be combined"},
		{sampleKey, "", "the value is a key"},
		{"understudy-data/etc/../keys", "", "inside the data directory"},
	} {
		cfg := Default()
		cfg.EncryptionKeyFile, cfg.EncryptionKeyCommand = c.file, c.command
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), sampleKey[:12]) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestAKeyCommandCausesNoWarningAndIsNotPrinted(t *testing.T) {
	s, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError),
		"", []string{"UNDERSTUDY_ENCRYPTION_KEY_COMMAND=echo " + sampleKey + " ${OLD_KEY}"})
	if err != nil {
		t.Fatal(err)
	}
	hidden, _ := s.YAML(false)
	shown, _ := s.YAML(true)
	if strings.Contains(string(hidden), sampleKey) || !strings.Contains(string(shown), sampleKey) || len(s.Warnings()) > 0 {
		t.Errorf("warnings %q, and\n%s", s.Warnings(), hidden)
	}
}
