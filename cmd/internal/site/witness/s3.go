package witness

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/understudy-mq/understudy/cmd/internal/site/s3auth"
)

const s3Credentials = "ACCESS_KEY:SECRET_KEY"

// s3 is an object in a bucket. Its version is the ETag. Only minio-go's signer is used: its client
// retries, follows redirects to other regions, and reads answers of any size.
type s3 struct {
	*client
	path, region string
	provided     *credentials.Credentials // the host's credentials; nil with a token file
}

func openS3(c *client, key, region string, instanceRole bool) (_ Store, err error) {
	s := &s3{client: c, path: "/" + key, region: cmp.Or(region, "us-east-1")}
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
func (s *s3) keys(ctx context.Context) (v credentials.Value, err error) {
	if s.provided != nil {
		return s.provided.GetWithContext(&credentials.CredContext{Context: ctx})
	}
	v.AccessKeyID, v.SecretAccessKey, err = s.pair(s3Credentials)
	return v, err
}

func (s *s3) call(ctx context.Context, method string, header http.Header, body []byte) (answer, error) {
	keys, err := s.keys(ctx)
	if err != nil {
		return answer{}, err
	}
	r := s.request(ctx, method, s.path, nil, body)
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

func (s *s3) Get(ctx context.Context) ([]byte, Version, error) {
	a, err := s.call(ctx, http.MethodGet, http.Header{"Cache-Control": {"no-cache"}}, nil)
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

func (s *s3) Swap(ctx context.Context, version Version, value []byte) error {
	sum := md5.Sum(value) // a bucket with Object Lock requires this checksum
	header := http.Header{"Content-Md5": {base64.StdEncoding.EncodeToString(sum[:])}, "Content-Type": {"application/json"}}
	if version == "" {
		header.Set("If-None-Match", "*")
	} else {
		header.Set("If-Match", string(version))
	}
	a, err := s.call(ctx, http.MethodPut, header, value)
	switch {
	case err != nil:
		return err
	case a.status == http.StatusPreconditionFailed, a.status == http.StatusConflict, missing(a):
		return ErrConflict
	case a.status != http.StatusOK:
		return a.refusal()
	case a.header.Get("ETag") == "":
		return errMalformed
	}
	return nil
}
