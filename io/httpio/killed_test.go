package httpio_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
)

var kills = flag.Int("kills", 5, "number of times that the server process is killed")

// TestMain lets the test binary run as a server that copies its events to files, and drains when standard input is
// closed.
func TestMain(m *testing.M) {
	dir := os.Getenv("HTTPIO_DIR")
	if dir == "" {
		os.Exit(m.Run())
	}
	var p model.Pipeline
	endpoint := httpio.Source(httpio.Options{Inbox: inbox.Options{Name: "events"}, Listen: os.Getenv("HTTPIO_ADDRESS")})
	textio.Write(message.Read(&p, endpoint, message.Options[string]{Codec: message.Text()}), filepath.Join(dir, "events"), textio.WriteOptions{})
	job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: 30 * time.Millisecond}, Logger: quiet}.Start(context.Background(), &p)
	io.Copy(io.Discard, os.Stdin)
	if _, err := job.StopWithSavepoint(context.Background(), "", true); err != nil {
		log.Fatal(err)
	}
	<-job.Done()
}

func TestEveryEventOfAKilledServerIsCountedOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "starts and kills processes")
	const batch = 10
	dir, address := t.TempDir(), freeAddress(t)
	var next, acknowledged atomic.Int64
	var done atomic.Bool
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			client := http.Client{Transport: &http.Transport{}}
			defer client.CloseIdleConnections()
			for !done.Load() && t.Context().Err() == nil {
				n, body := next.Add(1), ""
				for i := range batch {
					body += fmt.Sprintln(n*batch + int64(i))
				}
				for t.Context().Err() == nil {
					r, _ := http.NewRequest("POST", "http://"+address, strings.NewReader(body))
					r.Header.Set("Idempotency-Key", fmt.Sprint(n))
					if response, err := client.Do(r); err == nil {
						io.Copy(io.Discard, response.Body)
						if response.Body.Close(); response.StatusCode == 202 {
							acknowledged.Add(1)
							break
						}
					}
					time.Sleep(5 * time.Millisecond)
				}
			}
		})
	}
	random := rand.New(rand.NewPCG(1, 1))
	for killed := 0; killed <= *kills; killed++ {
		server := exec.CommandContext(t.Context(), os.Args[0])
		server.Env, server.Stderr = append(os.Environ(), "HTTPIO_DIR="+dir, "HTTPIO_ADDRESS="+address), os.Stderr
		stdin, err := server.StdinPipe()
		must(t, err)
		before := acknowledged.Load()
		must(t, server.Start())
		for end := time.Now().Add(time.Minute); acknowledged.Load() < before+10; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("the server accepts no events after %d kills", killed)
			}
		}
		if time.Sleep(time.Duration(random.IntN(150)) * time.Millisecond); killed < *kills {
			server.Process.Kill()
			server.Wait()
			continue
		}
		done.Store(true)
		senders.Wait()
		stdin.Close()
		must(t, server.Wait())
	}
	files, _ := filepath.Glob(filepath.Join(dir, "events*"))
	seen := map[string]bool{}
	for _, name := range files {
		text, err := os.ReadFile(name)
		must(t, err)
		for event := range strings.FieldsSeq(string(text)) {
			if seen[event] {
				t.Fatalf("event %s is duplicated", event)
			}
			seen[event] = true
		}
	}
	if t.Logf("%d events, %d kills", len(seen), *kills); int64(len(seen)) != acknowledged.Load()*batch {
		t.Errorf("%d events were acknowledged", acknowledged.Load()*batch)
	}
}
