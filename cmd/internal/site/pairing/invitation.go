package pairing

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/textfile"
)

const (
	invitationPrefix   = "understudy-invitation."
	invitationFormat   = "1"
	invitationBytesMax = 256 << 10
	inviteAgain        = "run `understudy standby invite` on the primary for a new one"
)

// invitation is the content of --pair-file.
type invitation struct {
	Cluster string         `json:"cluster"`
	Expires int64          `json:"expires"` // Unix ms
	Nodes   []api.PairNode `json:"nodes"`
	Secret  string         `json:"secret"`
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// id names an invitation without revealing its secret.
func (v invitation) id() string { return digest([]byte(v.Secret)) }

// text encodes the invitation as one word, which ends in a checksum.
func (v invitation) text() string {
	body := base64.RawURLEncoding.EncodeToString(encode(v))
	return invitationPrefix + invitationFormat + "." + body + "." + checksum(body)
}

func checksum(body string) string { return digest([]byte(body))[:8] }

// encode returns the JSON of this package's types, which cannot fail.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}

var errDamaged = errors.New("the invitation is truncated or damaged: copy the whole file again")

// parseInvitation ignores white space, which mail and terminals add. Errors never quote the text.
func parseInvitation(text string) (v invitation, err error) {
	text = strings.Join(strings.Fields(text), "")
	rest, ok := strings.CutPrefix(text, invitationPrefix)
	parts := strings.Split(rest, ".")
	switch {
	case text == "":
		return v, errors.New("the file is empty: " + inviteAgain)
	case !ok && !strings.HasPrefix(invitationPrefix, text):
		return v, errors.New("the file is not an invitation: it must hold the output of `understudy standby invite`")
	case len(parts) != 3 || parts[2] != checksum(parts[1]):
		return v, errDamaged
	case parts[0] != invitationFormat:
		return v, errors.New("the invitation was made by a newer version: upgrade this node")
	}
	b, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(b, &v) != nil || len(addresses(v.Nodes)) == 0 {
		return invitation{}, errDamaged
	}
	return v, nil
}

func readInvitation(host platform.Host, path string) (invitation, error) {
	if strings.HasPrefix(path, invitationPrefix) { // the path would carry the secret into the log
		return invitation{}, errors.New("--pair-file takes a path, not the invitation itself: save the invitation in a file")
	}
	if info, err := host.Stat(path); err == nil && info.Size() > invitationBytesMax {
		return invitation{}, fmt.Errorf("--pair-file %s: the file is too large to be an invitation", path)
	}
	b, err := host.ReadFile(path)
	if err != nil {
		return invitation{}, fmt.Errorf("--pair-file: %w", err)
	}
	if err := textfile.Check(b); err != nil {
		return invitation{}, fmt.Errorf("--pair-file %s: %w", path, err)
	}
	v, err := parseInvitation(string(textfile.Decode(b)))
	if err != nil {
		return v, fmt.Errorf("--pair-file %s: %w", path, err)
	}
	return v, nil
}
