package atrest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/golden"
)

func TestAnEncryptedFileLooksAsItsFormatSays(t *testing.T) {
	k := KeyOf([KeyBytes]byte{1, 2, 3})
	c := codecOf(k, header{key: k.ID, salt: [saltBytes]byte{4, 5, 6}})
	text := []byte("forty bytes, so that three blocks count.")
	c.streamAt(1<<32+5).XORKeyStream(text, text)
	golden.Check(t, "testdata/format.golden", fmt.Sprintf("%d header %x\n%d content %x\n", headerVersion, c.encode(), headerVersion, text))
}

func TestNoFormatterPrintsAKey(t *testing.T) {
	k := KeyOf([KeyBytes]byte([]byte(strings.Repeat("s", KeyBytes))))
	text := fmt.Sprintf("%v %+v %#v", k, &k, struct{ k Key }{k})
	for _, form := range []string{"ssss", "115 115", "0x73, 0x73"} {
		if strings.Contains(text, form) {
			t.Errorf("%s has the secret", text)
		}
	}
}
