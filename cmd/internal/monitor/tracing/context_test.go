package tracing

import (
	"bytes"
	"fmt"
	"testing"
)

func TestAnIDConsistsOfLowerCaseHexDigits(t *testing.T) {
	for _, rest := range []string{"0", "9", "a", "f"} {
		for at := range 16 {
			for c := range 256 {
				id := bytes.Repeat([]byte(rest), 16)
				id[at] = byte(c)
				if want := digits[c] <= 15 &&
					(rest != "0" || c != '0'); new(parent).parse(fmt.Appendf(nil, "00-%s%[1]s-%[1]s-00", id)) != want {
					t.Fatalf("%q is an id: %v", id, !want)
				}
			}
		}
	}
}
