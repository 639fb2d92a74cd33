package auctions

import (
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// Bids returns the bid events.
func Bids(events Events) Events { return eventsOfKind(events, nexmark.Bid) }

// Watched returns the bids for every 123rd auction.
func Watched(events Events) Events {
	return transforms.Filter(Bids(events), func(bid nexmark.Event) bool { return bid.ID%123 == 0 })
}

// Archive writes the bids to files in dir, with a subdirectory for each day and minute.
func Archive(events Events, dir string) {
	textio.WriteBy(Bids(events), dir+"/bids", folders.By[nexmark.Event]{
		{Name: "day", Time: time.DateOnly},
		{Name: "minute", Time: "15-04"},
	}, formatBidLine, textio.WriteOptions{Suffix: ".csv"})
}

func formatBidLine(bid nexmark.Event) string {
	text := make([]byte, 0, 128)
	for _, n := range []int64{bid.ID, bid.Ref, bid.Price, bid.Time} {
		text = append(strconv.AppendInt(text, n, 10), ',')
	}
	return string(append(text, bid.S2...))
}

// A LargeBid is a bid with derived fields.
type LargeBid struct {
	Bid       nexmark.Event
	Euros     int64
	TimeOfDay string
	Cs        int64 // occurrences of the letter c in the bid's extra text
}

// LargeBids returns the bids between one and fifty million euros.
func LargeBids(events Events) model.PCollection[LargeBid] {
	large := transforms.Filter(Bids(events), func(bid nexmark.Event) bool { return priceInEuros(bid) > 1_000_000 && priceInEuros(bid) < 50_000_000 })
	return transforms.Map(large, func(bid nexmark.Event) LargeBid {
		return LargeBid{bid, priceInEuros(bid), timeOfDay(bid), int64(strings.Count(bid.S2, "c"))}
	})
}

func priceInEuros(bid nexmark.Event) int64 { return bid.Price * 908 / 1000 }

func timeOfDay(bid nexmark.Event) string {
	switch hour := time.UnixMilli(bid.Time).UTC().Hour(); {
	case hour >= 8 && hour <= 18:
		return "day"
	case hour <= 6 || hour >= 20:
		return "night"
	}
	return "other"
}

// A Referral is a bid with its channel.
type Referral struct {
	Bid                nexmark.Event
	Channel, ChannelID string
}

// Referrals returns the bids whose channel has an ID.
func Referrals(events Events) model.PCollection[Referral] {
	return transforms.FilterMap(Bids(events), func(bid *nexmark.Event, out *Referral) bool {
		channel, url := nexmark.Referrer(bid)
		id, found := channelID(channel, url)
		*out = Referral{*bid, channel, id}
		return found
	})
}

func channelID(channel, url string) (id string, found bool) {
	for id, known := range []string{"apple", "google", "facebook", "baidu"} {
		if strings.EqualFold(channel, known) {
			return strconv.Itoa(id), true
		}
	}
	for parameter := range strings.SplitSeq(url, "&") {
		if id, found := strings.CutPrefix(parameter, "channel_id="); found {
			return id, true
		}
	}
	return "", false
}

// A Visit is a bid with the path segments of its URL.
type Visit struct {
	Bid     nexmark.Event
	Channel string
	Folders [3]string
}

// Visits returns the bids with the first three path segments of their URLs.
func Visits(events Events) model.PCollection[Visit] {
	return transforms.Map(Bids(events), func(bid nexmark.Event) Visit {
		channel, url := nexmark.Referrer(&bid)
		visit := Visit{Bid: bid, Channel: channel}
		_, path, _ := strings.Cut(strings.TrimPrefix(url, "https://"), "/")
		for i := range visit.Folders {
			visit.Folders[i], path, _ = strings.Cut(path, "/")
		}
		return visit
	})
}
