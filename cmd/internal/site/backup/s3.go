package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/understudy-mq/understudy/cmd/internal/site/s3auth"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	s3Scheme = "s3://"
	// wholeBytes is the size up to which a file is buffered in memory, so that its upload can be
	// retried. A larger file is uploaded and retried in parts.
	wholeBytes = 16 << 20
	s3Tries    = 5 // attempts per request, with growing delays
)

// s3DialTimeout limits connecting to S3. It equals the S3 client library's own timeout.
const s3DialTimeout = 30 * time.Second

// bucket stores backups in S3.
type bucket struct {
	client minio.Core
	name   string
	prefix string // "", or ends with a slash
	where  string
	log    *slog.Logger
}

// openBucket opens s3://BUCKET/PATH. The endpoint, region and credentials come from the standard
// AWS environment variables and files, unless the options have them.
func openBucket(ctx context.Context, where string, o PlaceOptions) (Place, error) {
	name, path, _ := strings.Cut(strings.TrimPrefix(where, s3Scheme), "/")
	if strings.Contains(where, "@") && strings.ContainsAny(name, ":@") { // a secret key may contain a slash
		return nil, errors.New("an s3:// URL takes no credentials: write s3://BUCKET/PATH, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if name == "" {
		return nil, fmt.Errorf("%s names no bucket: write s3://BUCKET/PATH", where)
	}
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"),
		os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Host == "" || (endpoint.Scheme != "https" && endpoint.Scheme != "http") {
		return nil, errors.New("--s3-endpoint or AWS_ENDPOINT_URL must have the form https://HOST[:PORT]")
	}
	who, err := o.credentials()
	if err != nil {
		return nil, err
	}
	transport, err := o.transport(endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, transport.CloseIdleConnections)
	client, err := minio.New(endpoint.Host, &minio.Options{
		Transport:  stallGuard{transport, o.StallTimeout, o.Logger},
		Creds:      who,
		Secure:     endpoint.Scheme == "https",
		Region:     cmp.Or(o.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		MaxRetries: s3Tries,
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	b := &bucket{minio.Core{Client: client}, name, "", strings.TrimRight(where, "/"), o.Logger}
	if path = strings.Trim(path, "/"); path != "" {
		b.prefix = path + "/"
	}
	there, err := client.BucketExists(ctx, name)
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		err = fmt.Errorf("%w: set --s3-ca to the CA of the store", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", where, endpoint.Host, err)
	}
	if !there {
		return nil, fmt.Errorf("the bucket %s does not exist at %s: create it first", name, endpoint.Host)
	}
	return b, nil
}

func (o PlaceOptions) credentials() (*credentials.Credentials, error) {
	if o.AccessKey != "" {
		return credentials.NewStaticV4(o.AccessKey, o.SecretKey, ""), nil
	}
	return s3auth.Find(s3auth.Options{Host: o.Host, InstanceRole: o.InstanceRole})
}

func (o PlaceOptions) transport(secure bool) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, s3DialTimeout)
		defer cancel()
		return o.Host.DialContext(ctx, network, address)
	}
	transport.MaxIdleConnsPerHost = aheadPieces
	if o.CA == "" {
		return transport, nil
	}
	pool := x509.NewCertPool()
	if !secure || !pool.AppendCertsFromPEM([]byte(o.CA)) {
		return nil, errors.New("--s3-ca needs a PEM certificate, and an endpoint that begins with https://")
	}
	transport.TLSClientConfig.RootCAs = pool
	return transport, nil
}

func (b *bucket) String() string { return b.where }

// Put implements Place.
func (b *bucket) Put(ctx context.Context, name string, from io.Reader, size int64) error {
	if size <= wholeBytes {
		all, err := io.ReadAll(io.LimitReader(from, size+1))
		if err == nil && int64(len(all)) != size {
			err = fmt.Errorf("%s: received %d bytes, expected %d", name, len(all), size)
		}
		if err != nil {
			return err
		}
		from = bytes.NewReader(all)
	}
	came := &errorRecorder{r: from}
	var body io.Reader = came
	if size <= wholeBytes {
		body = from // a seekable reader lets the S3 client retry
	}
	_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, body, size, minio.PutObjectOptions{
		ContentType: "application/octet-stream", SendContentMd5: true, // buckets with Object Lock require the MD5
	})
	if err != nil && size > wholeBytes {
		b.abortOwn(ctx, name)
	}
	if err != nil && came.err != nil {
		return came.err
	}
	if err != nil {
		return placeError{fmt.Errorf("%s/%s: %w", b.where, name, err)}
	}
	return nil
}

// errorRecorder is a reader that records its error, so that a failure of an upload's input is not
// blamed on the storage.
type errorRecorder struct {
	r   io.Reader
	err error
}

func (s *errorRecorder) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		s.err = err
	}
	return n, err
}

// Open implements Place.
func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, b: b, name: name}
	return d, d.open()
}

// download reads a file from S3, and resumes at the same offset after a broken connection.
type download struct {
	ctx   context.Context
	b     *bucket
	name  string
	body  io.ReadCloser
	at    int64
	size  int64
	tries int
}

func (d *download) open() error {
	var o minio.GetObjectOptions
	if d.at > 0 {
		if err := o.SetRange(d.at, 0); err != nil {
			return err
		}
	}
	body, info, _, err := d.b.client.GetObject(d.ctx, d.b.name, d.b.prefix+d.name, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusNotFound {
		return fmt.Errorf("%s/%s: %w", d.b.where, d.name, os.ErrNotExist)
	}
	if err != nil {
		return fmt.Errorf("%s/%s: %w", d.b.where, d.name, err)
	}
	if d.body = body; d.at == 0 {
		d.size = info.Size
	}
	return nil
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.body.Read(p)
	d.at += int64(n)
	if n > 0 {
		d.tries = 0
	}
	if err == nil || d.at >= d.size || d.ctx.Err() != nil {
		return n, err
	}
	d.tries++
	if d.tries > s3Tries {
		return n, fmt.Errorf("%s/%s was interrupted after %d of %d bytes: %w", d.b.where, d.name, d.at, d.size, err)
	}
	_ = d.body.Close()
	task.Sleep(d.ctx, time.Duration(d.tries)*100*time.Millisecond)
	return n, d.open()
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}

// List implements Place.
func (b *bucket) List(ctx context.Context) (list []File, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for o := range b.client.Client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix, Recursive: true}) {
		if o.Err != nil {
			return nil, o.Err
		}
		name := strings.TrimPrefix(o.Key, b.prefix)
		if dir, _, below := strings.Cut(name, "/"); name != "" && (!below || isID(dir)) {
			archived := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
			list = append(list, File{Name: name, Bytes: o.Size, Written: o.LastModified, archived: archived})
		}
	}
	return list, ctx.Err()
}

// Remove implements Place. It deletes up to 1,000 files per request.
func (b *bucket) Remove(ctx context.Context, names ...string) (err error) {
	objects := make(chan minio.ObjectInfo, len(names))
	for _, name := range names {
		objects <- minio.ObjectInfo{Key: b.prefix + name}
	}
	close(objects)
	for failed := range b.client.RemoveObjects(ctx, b.name, objects, minio.RemoveObjectsOptions{}) {
		if err == nil {
			err = fmt.Errorf("removing %s from %s: %w", failed.ObjectName, b.where, failed.Err)
		}
	}
	return cmp.Or(err, ctx.Err())
}
