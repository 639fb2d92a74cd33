package engine

import (
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

func TestPortsHaveSeparateWatermarks(t *testing.T) {
	stage := &plan.Stage{
		Head:  &model.Node{Inputs: make([]*model.Collection, 2)},
		Feeds: []plan.StageInput{{Port: 1}, {Port: 0}, {Port: 1}},
	}
	for _, tt := range []struct {
		name  string
		apart bool
		want  []model.Timestamp // by port
	}{
		{"together", false, []model.Timestamp{50}},
		{"apart", true, []model.Timestamp{50, 100}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			in := newInputChannels(stage, 2, tt.apart)
			for _, channel := range []int{0, 1, 2, 4, 5} { // port 1 has four channels: 0, 1, 4 and 5
				in.advance(channel, model.Timestamp(100+channel))
			}
			if at := in.mainWatermarks().min; at != model.MinTimestamp {
				t.Errorf("one channel of the main input is behind, and its watermark is %v", at)
			}
			if port, rose := in.advance(3, 50); port != 0 || !rose {
				t.Errorf("the last channel raised port %d: %t; want port 0", port, rose)
			}
			for port, want := range tt.want {
				if at := in.ports[port].min; at != want {
					t.Errorf("port %d is at %v, want %v", port, at, want)
				}
			}
		})
	}
}

func TestAnInputEndsWithItsLastChannel(t *testing.T) {
	in := newInputChannels(&plan.Stage{Head: &model.Node{}, Feeds: []plan.StageInput{{}}}, 3, false)
	for i, want := range []int{2, 1, 0} {
		in.markEnded(i)
		in.markEnded(i) // a channel may report its end twice
		if in.openChannels != want {
			t.Errorf("%d channels are open, want %d", in.openChannels, want)
		}
	}
}
