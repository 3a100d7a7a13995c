package witness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/understudy-mq/understudy/cmd/internal/site/s3auth"
)

const s3Credentials = "ACCESS_KEY:SECRET_KEY"

// errPrecondition is the conflict in which the store has found the write's condition false.
var errPrecondition = fmt.Errorf("%w", ErrConflict)

// bucket signs requests to S3. Only minio-go's signer is used: its client retries, follows
// redirects to other regions, and reads answers of any size.
type bucket struct {
	*client
	region   string
	scratch  string                   // the key for tests
	provided *credentials.Credentials // the host's credentials; nil with a token file
	bare     atomic.Bool              // the store takes an ETag in If-Match only without its quotes, as Ceph does
}

// s3 is an object in a bucket. Its version is the ETag.
type s3 struct {
	*bucket
	key string
}

func openBucket(c *client, region, scratch string, instanceRole bool) (_ *bucket, err error) {
	s := &bucket{client: c, region: cmp.Or(region, "us-east-1"), scratch: scratch}
	if c.tokenFile != "" {
		_, _, err = c.pair(s3Credentials)
		return s, err
	}
	if s.provided, err = s3auth.Find(s3auth.Options{Host: c.host, InstanceRole: instanceRole}); err != nil {
		return nil, fmt.Errorf("the witness has no --witness-token-file with %s, and %w", s3Credentials, err)
	}
	return s, nil
}

// keys returns the credentials with which to sign a request.
func (s *bucket) keys(ctx context.Context) (v credentials.Value, err error) {
	if s.provided != nil {
		return s.provided.GetWithContext(&credentials.CredContext{Context: ctx})
	}
	v.AccessKeyID, v.SecretAccessKey, err = s.pair(s3Credentials)
	return v, err
}

func (s s3) call(ctx context.Context, m member, method string, header http.Header, body []byte) (answer, error) {
	keys, err := s.keys(ctx)
	if err != nil {
		return answer{}, err
	}
	r := s.request(ctx, m, method, "/"+s.key, nil, body)
	sum := sha256.Sum256(body)
	r.Header = header
	r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	a, err := s.do(signer.SignV4(*r, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, s.region))
	if keys.SessionToken != "" && a.status != http.StatusOK { // S3 quotes a token that it refuses
		a.body = bytes.ReplaceAll(a.body, []byte(keys.SessionToken), []byte("***"))
	}
	return a, err
}

func missing(a answer) bool {
	return a.status == http.StatusNotFound && bytes.Contains(a.body, []byte("<Code>NoSuchKey</Code>"))
}

func (s s3) get(ctx context.Context, m member) ([]byte, Version, error) {
	a, err := s.call(ctx, m, http.MethodGet, http.Header{"Cache-Control": {"no-cache"}}, nil)
	switch {
	case err != nil || missing(a):
		return nil, "", err
	case a.status == http.StatusForbidden: // also AWS's answer for a missing key
		return nil, "", fmt.Errorf("%w; S3 needs s3:GetObject and s3:PutObject there, and s3:ListBucket on the bucket", a.refusal())
	case a.status != http.StatusOK:
		return nil, "", a.refusal()
	case a.header.Get("ETag") == "":
		return nil, "", errMalformed
	}
	return a.body, Version(a.header.Get("ETag")), nil
}

// swap writes the ETag in the form that the store takes. If the store refuses a condition that is
// true, swap tries the other form, once the store has refused a false condition in that form: a
// store that ignores a header which it cannot parse would otherwise accept any write.
func (s s3) swap(ctx context.Context, m member, version Version, value []byte) error {
	bare := s.bare.Load()
	err := s.put(ctx, m, version, bare, value)
	if !errors.Is(err, errPrecondition) || version == unknownETag || !strings.HasPrefix(string(version), `"`) {
		return err
	}
	_, present, unread := s.get(ctx, m)
	if unread != nil || present != version {
		return err
	}
	scratch := s3{s.bucket, s.scratch}
	if err := refused(scratch.put(ctx, m, unknownETag, !bare, noRace)); err != nil {
		return err
	}
	err = s.put(ctx, m, version, !bare, value)
	if err == nil {
		s.bare.Store(!bare)
	}
	return err
}

func (s s3) put(ctx context.Context, m member, version Version, bare bool, value []byte) error {
	sum := md5.Sum(value) // a bucket with Object Lock requires this checksum
	header := http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}, "Content-Type": {"application/json"}}
	switch {
	case version == "":
		header.Set("If-None-Match", "*")
	case bare:
		header.Set("If-Match", strings.Trim(string(version), `"`))
	default:
		header.Set("If-Match", string(version))
	}
	a, err := s.call(ctx, m, http.MethodPut, header, value)
	switch {
	case err != nil:
		return err
	case a.status == http.StatusPreconditionFailed:
		return errPrecondition
	case a.status == http.StatusConflict, missing(a):
		return ErrConflict
	case a.status == http.StatusTooManyRequests:
		return fmt.Errorf("%w: automatic failover needs several writes a second to one key; raise the store's limit, or use another store",
			a.refusal())
	case a.status != http.StatusOK:
		return a.refusal()
	case a.header.Get("ETag") == "":
		return errMalformed
	}
	return nil
}
