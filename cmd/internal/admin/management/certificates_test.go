package management

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEveryCertificateOfTheSettingsIsWatched(t *testing.T) {
	c := &Cluster{}
	var want, got []string
	settings := reflect.ValueOf(&c.cfg).Elem()
	for i := range settings.NumField() {
		if name := settings.Type().Field(i).Name; strings.HasSuffix(name, "TLSCert") {
			settings.Field(i).SetString(name)
			want = append(want, name)
		}
	}
	for _, x := range c.Certificates() {
		got = append(got, x.File)
	}
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("watched are %v, want %v", got, want)
	}
}
