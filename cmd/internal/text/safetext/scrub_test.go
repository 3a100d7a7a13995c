package safetext

import (
	"fmt"
	"strings"
	"testing"
)

func TestASecretIsRemovedFromEveryPlaceInASentence(t *testing.T) {
	s := NewScrubber(nil)
	for _, place := range []string{
		"amqp://u:%s@h", "amqp://%s@h/v", "dial amqp://u:%s@h:1/v: refused", "http://h/%s", "http://h?x=%s", "http://h#%s", "u:%s@h",
		"http://a,http://u:%s@b", `parse "%s": bad`, "user '%s' - denied", `'a' and "%s`,
		"exit status 1: %s", "401 (body: %s)", "Bearer %s",
	} {
		for _, odd := range `x:/@?#&=,;'"%\()[]` {
			text := fmt.Sprintf(place, "MARK"+string(odd)+"MARK")
			unclosed := strings.HasSuffix(place, `"%s`) && odd == '"' // the secret's own quote reads as the closing one
			if got := s.Sentence(text); strings.Contains(got, "MARK") && !unclosed {
				t.Errorf("%s becomes %s", text, got)
			}
		}
	}
}

func TestScrubbingKeepsTheExplanation(t *testing.T) {
	s := NewScrubber([]string{"s3cret/value", "guest", "understudy"})
	for text, want := range map[string]string{
		"etcd://a:1,[::1]:2/mq":                              "etcd://a:1,[::1]:2/***",
		"dial amqp://u:p@h:1/v: refused":                     "dial amqp://h:1/***: refused",
		"the node's queue 'q' is full":                       "the node's queue *** is full",
		"guest on understudy@1":                              "guest on understudy@1",
		"bad s3cret/value, s3cret%2Fvalue, czNjcmV0L3ZhbHVl": "bad ***, ***, ***",
		"token eyJhbGciOiJIUzI1NiJ9.e30.abc expired":         "token *** expired",
	} {
		if got := s.Sentence(text); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}

func TestFramesDropsValues(t *testing.T) {
	got := Frames("panic: MARK\n\ngoroutine 7 [running]:\na/b.(*T).f({0x4d41524b, 0x4})\n\t/a/b.go:12 +0x1d\nrax 0x4d41524b\n")
	if want := "panic:\ngoroutine 7\na/b.(*T).f\n\t/a/b.go:12\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
