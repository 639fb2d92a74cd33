package s3_test

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gocloud.dev/blob"

	"github.com/millrace/millrace/objectstore"
	_ "github.com/millrace/millrace/objectstore/blobs"
)

// The store under test and the address of its server. Without a server, address is "".
var (
	tested  store
	address string
)

func TestMain(m *testing.M) {
	if path := os.Getenv(childPath); path != "" {
		child(path)
		return
	}
	flag.Parse()
	if err := withServer(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func withServer(m *testing.M) error {
	scheme, program := os.Getenv("MILLRACE_STORE"), os.Getenv("MILLRACE_STORE_SERVER")
	if scheme == "" {
		m.Run() // they skip
		return nil
	}
	for _, s := range []store{seaweedFS, azurite, fakeGCS} {
		if s.scheme == scheme {
			tested, address = s, fmt.Sprint("127.0.0.1:", s.port)
		}
	}
	if address == "" || program == "" {
		return errors.New("set MILLRACE_STORE to s3, azblob or gs, and MILLRACE_STORE_SERVER to the path of weed, azurite-blob or fake-gcs-server")
	}
	dir, err := os.MkdirTemp("", "store")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	useTestCredentials(dir, address)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	args, err := tested.arguments(dir)
	if err = errors.Join(err, checkPortFree(tested.port)); err != nil {
		return err
	}
	server := exec.Command(program, args...)
	server.Dir, server.Stdout, server.Stderr = dir, log, log
	if err := server.Start(); err != nil {
		return err
	}
	defer server.Wait()
	defer server.Process.Kill()
	if err := makeBucket(program); err != nil {
		text, _ := os.ReadFile(log.Name())
		return fmt.Errorf("%s\nthe server did not come up: %w", text, err)
	}
	m.Run()
	return nil
}

func checkPortFree(port int) error {
	free, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return fmt.Errorf("the server needs the port: %w", err)
	}
	return free.Close()
}

// makeBucket creates the bucket "files" and waits until it accepts uploads.
func makeBucket(program string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	b, err := blob.OpenBucket(ctx, storeURL(address, "files"))
	if err != nil {
		return err
	}
	defer b.Close()
	for {
		created := tested.createBucket(ctx, program, b) // fails if an earlier attempt succeeded
		err := b.Upload(ctx, "up", strings.NewReader("up"), &blob.WriterOptions{ContentType: "text/plain"})
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return errors.Join(created, err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// storeURL returns the URL of a path on the server or proxy at address.
func storeURL(address, path string) string { return tested.url(address, path) }

// A bucketDir is a new directory in the bucket.
type bucketDir struct {
	objectstore.Bucket
	dir string
}

func newBucketDir(t testing.TB) bucketDir {
	if address == "" {
		t.Skip("enable with: .ci/soak buckets")
	}
	return openBucketDir(t, "files/"+rand.Text())
}

func openBucketDir(t testing.TB, dir string) bucketDir {
	b, err := objectstore.Open(t.Context(), storeURL(address, dir))
	check(t, err)
	t.Cleanup(func() { b.Close() })
	return bucketDir{b, dir}
}

// read returns the lines of all visible objects, and the names of the hidden objects.
func (p bucketDir) read(t testing.TB) (lines, hidden []string) {
	for o, err := range p.List(t.Context(), "") {
		if check(t, err); strings.HasPrefix(o.Name, ".") {
			hidden = append(hidden, o.Name)
			continue
		}
		r, err := p.Open(t.Context(), o.Name)
		check(t, err)
		content, err := io.ReadAll(r)
		check(t, errors.Join(err, r.Close()))
		lines = append(lines, strings.Fields(string(content))...)
	}
	return lines, hidden
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
