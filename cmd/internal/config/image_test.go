package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestRabbitMQsVariablesHaveTheirMeaningUnlessASettingIsGiven(t *testing.T) {
	for environ, want := range map[string]string{
		"":                            "guest guest / guest",
		"IMAGE":                       "guest guest / guest",
		"IMAGE USER= PASS= VHOST=":    "guest guest / guest",
		"IMAGE USER=a PASS=b VHOST=c": "a b c guest",
		"IMAGE USER=a":                "a guest / guest",
		"IMAGE PASS=b":                "guest b / none",
		"IMAGE USER=guest PASS=guest": "guest guest / none",
		"USER=guest PASS=guest":       "guest guest / guest",
		"IMAGE USER=guest UNDERSTUDY_LOOPBACK_USERS=guest":                  "guest guest / guest",
		"USER=a PASS=b UNDERSTUDY_DEFAULT_PASS=c":                           "a c / guest",
		"USER=a PASS=b UNDERSTUDY_DEFAULT_USER=c":                           "c  / guest",
		"USER=a PASS_FILE=/no/such/file VHOST=b UNDERSTUDY_DEFAULT_VHOST=c": "a  c guest",
	} {
		variables := strings.Fields(strings.Replace(environ, "IMAGE", ImageVariable+"=1", 1))
		for i, v := range variables {
			if !strings.HasPrefix(v, envPrefix) {
				variables[i] = "RABBITMQ_DEFAULT_" + v
			}
		}
		s, err := Load(pflag.NewFlagSet("", pflag.ContinueOnError), "", variables)
		password, _ := s.Password() // "" if there is none
		if got := fmt.Sprintln(s.DefaultUser, password, s.DefaultVhost, s.Loopback); err != nil || got != want+"\n" {
			t.Errorf("%s: %q, %v; want %q", environ, got, err, want)
		}
	}
}
