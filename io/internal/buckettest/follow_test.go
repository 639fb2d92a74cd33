package buckettest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"gocloud.dev/blob/memblob"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/objectstore/blobs"
)

func TestFollowedObjectsAreReadOnceAndOnTime(t *testing.T) {
	b := memblob.OpenBucket(nil)
	prepared.buckets.Store(t.Name(), blobs.Bucket(b))
	put := func(name, text string) {
		if err := b.WriteAll(t.Context(), name, []byte(text), nil); err != nil {
			t.Fatal(err)
		}
	}
	timeOf := func(line string) model.Timestamp {
		at, _ := time.Parse(time.DateTime, "2024-01-31 "+line+":00")
		return model.TimestampOf(at)
	}
	src := textio.Source("prepared://"+t.Name()+"/*", textio.Options{Follow: &files.Follow{}, EventTime: timeOf, MaxLineBytes: 8})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}

	// expect restarts the reader, and checks the lines and the error of the next five hours.
	now := model.TimestampOf(time.Now())
	expect := func(wantErr error, want ...string) {
		t.Helper()
		r, err := src.Open(t.Context(), splits[0])
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()

		var got []string
		for i := 0; i < 5 && err == nil; i++ {
			now = now.Add(time.Hour)
			readtest.MustAs[source.Clocked](r).AdvanceProcessingTime(now)
			watermark := r.Watermark()
			_, err = r.Read(t.Context(), 100, func(line *string, at model.Timestamp) {
				got = append(got, *line)
				if at < watermark {
					t.Errorf("%s is late", *line)
				}
			})
		}
		if !errors.Is(err, wantErr) || !slices.Equal(got, want) {
			t.Fatalf("got %q and %v, want %q and %v", got, err, want, wantErr)
		}
		if err == nil {
			splits[0] = r.Position()
		}
	}

	put("09", "09:00\n09:30\n09:59") // an object is complete without a line ending
	expect(nil, "09:00", "09:30", "09:59")

	put("10", "10:00\n10:30 is corrupt\n")
	put("11", "11:00\n")
	expect(nil, "10:00", "11:00")
	put("10", "10:00\n10:30\n")
	expect(nil, "10:30")

	put("09", "09:00\n9:31\n09:59")
	put("12", "12:00\n")
	expect(source.ErrChanged)
	put("09", "09:00\n09:30\n09:59")
	expect(nil, "12:00")
}
