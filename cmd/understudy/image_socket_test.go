package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestOnlyACommandInAnImageWithoutAnAddressOrLoginFallsBackToTheSocket(t *testing.T) {
	for variables, want := range map[string]bool{
		"DATA=d RABBITMQ_CONFIG=true":           true,
		"DATA=d IMAGE=1":                        true,
		"DATA=d":                                false,
		"IMAGE=1":                               false,
		"DATA=d IMAGE=1 USER=a:b":               false,
		"DATA=d IMAGE=1 ADMIN_URL=http://other": false,
	} {
		t.Run(variables, func(t *testing.T) {
			for variable := range strings.FieldsSeq(variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("UNDERSTUDY_"+name, value)
			}
			c, cmd := &client{}, &cobra.Command{}
			c.flags(cmd)
			succeeds(t, fromEnvironment(cmd, nil))
			c.attach(cmd)
			if (c.Fallback != nil) != want {
				t.Errorf("the fallback is %v", c.Fallback)
			}
		})
	}
}
