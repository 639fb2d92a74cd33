package streamtest

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
)

// The layout of a diagram, in pixels.
const (
	pictureWidth = 760
	plotLeft     = 70
	plotRight    = pictureWidth - 20
	plotTop      = 34
	// plotPadding separates finite times from the edges, which stand for the beginning and the end of time.
	plotPadding    = 50
	footerHeight   = 50
	rowHeight      = 24
	characterWidth = 7 // about the mean
	maxLabelLength = 48
)

const diagramStyle = `text{font:12px sans-serif;fill:#222}.muted{fill:#666}.axis{fill:none;stroke:#666}.bound{stroke:#ddd}` +
	`.element{fill:#222}.pane{fill:#d6e6fa;stroke:#2a66b0}.retraction{fill:#fff;stroke:#b3261e;stroke-dasharray:4 3}` +
	`.dropped{stroke:#b3261e;stroke-width:2}.watermark{fill:none;stroke:#1b7f3b;stroke-width:2}.line{fill:#1b7f3b}`

// A canvas renders a diagram.
type canvas struct {
	bytes.Buffer
	*diagram
	// first and last are the range of the finite event times.
	first, last model.Timestamp
	bottom      int
}

func (d *diagram) svg() []byte {
	bounds, all := d.eventTimes()
	c := &canvas{diagram: d, bottom: plotTop + rowHeight*len(d.rows) + rowHeight/4}
	if len(all) > 0 {
		c.first = all[0]
		c.last = all[len(all)-1]
	}

	c.printf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">`, pictureWidth, c.bottom+footerHeight)
	c.printf(`<style>%s</style>`, diagramStyle)
	c.printf(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	for _, t := range bounds {
		c.printf(`<path class="bound" d="M%d %dV%d"/>`, c.x(t), plotTop, c.bottom)
	}
	if len(bounds) == 0 {
		bounds = all
	}
	c.drawAxes(bounds)
	for _, line := range d.watermarks {
		c.drawWatermark(line)
	}
	for i, row := range d.rows {
		c.drawRow(row, c.y(i))
	}
	c.printf(`</svg>`)
	return c.Bytes()
}

// eventTimes returns the bounds of the windows, and all times. Both are finite, sorted and distinct.
func (d *diagram) eventTimes() (bounds, all []model.Timestamp) {
	for _, row := range d.rows {
		switch row.kind {
		case paneRow, retractionRow:
			bounds = append(bounds, row.window.Start, row.window.End)
		case elementRow, droppedRow:
			all = append(all, row.at)
		}
	}
	for _, line := range d.watermarks {
		for _, advance := range line.advances {
			all = append(all, advance.to)
		}
	}
	all = append(all, bounds...)
	return finiteTimes(bounds), finiteTimes(all)
}

func finiteTimes(times []model.Timestamp) []model.Timestamp {
	times = slices.DeleteFunc(times, func(t model.Timestamp) bool {
		return t <= model.GlobalWindow.Start || t >= model.GlobalWindow.MaxTimestamp()
	})
	slices.Sort(times)
	return slices.Compact(times)
}

func (c *canvas) x(t model.Timestamp) int {
	switch {
	case t < c.first:
		return plotLeft
	case t > c.last:
		return plotRight
	}
	fraction := (float64(t) - float64(c.first)) / max(1, float64(c.last)-float64(c.first))
	return plotLeft + plotPadding + int(fraction*(plotRight-plotLeft-2*plotPadding))
}

// y returns the middle of a row.
func (c *canvas) y(row int) int { return plotTop + rowHeight*(len(c.rows)-row) - rowHeight/2 }

func (c *canvas) drawAxes(ticks []model.Timestamp) {
	c.printf(`<path class="axis" d="M%d %dV%dH%d"/>`, plotLeft, plotTop-6, c.bottom, plotRight)
	c.text("muted", "start", 8, 14, "↑ processing time")
	c.text("muted", "end", plotRight, c.bottom+36, "event time →")
	if c.note != "" {
		c.text("muted", "start", plotLeft, c.bottom+36, c.note)
	}

	// A time that would overlap its predecessor has no label.
	free := 0
	for _, t := range ticks {
		label := formatTime(t)
		halfWidth := characterWidth * (len(label) + 1) / 2
		if c.x(t)-halfWidth >= free {
			c.printf(`<path class="axis" d="M%d %dv4"/>`, c.x(t), c.bottom)
			c.text("muted", "middle", min(c.x(t), pictureWidth-halfWidth), c.bottom+14, label)
			free = c.x(t) + halfWidth
		}
	}

	labelled := time.Duration(-1)
	for i, row := range c.rows {
		if row.now != labelled {
			labelled = row.now
			c.text("muted", "end", plotLeft-8, c.y(i), row.now.String())
		}
	}
}

func (c *canvas) drawWatermark(line watermarkLine) {
	path := fmt.Sprintf("M%d %d", plotLeft, c.bottom)
	for _, advance := range line.advances {
		path += fmt.Sprintf("V%dH%d", c.y(advance.row)+rowHeight/4, c.x(advance.to))
	}
	c.printf(`<path class="watermark" d="%sV%d"/>`, path, plotTop)

	// Inputs that advance together share a row, so their labels follow each other.
	row := line.advances[0].row
	x := plotLeft + 6
	for _, other := range c.watermarks {
		if other.label == line.label {
			break
		}
		if other.advances[0].row == row {
			x += characterWidth * (len(other.label) + 2)
		}
	}
	c.text("line", "start", x, c.y(row)-3, line.label)
}

func (c *canvas) drawRow(row diagramRow, y int) {
	left := c.x(row.at) - 4
	right := c.x(row.at) + 4
	switch row.kind {
	case emptyRow:
		return
	case elementRow:
		c.printf(`<circle class="element" cx="%d" cy="%d" r="4"/>`, c.x(row.at), y)
	case droppedRow:
		c.printf(`<path class="dropped" d="M%d %dl8 8m0 -8l-8 8"/>`, left, y-4)
	default:
		left = c.x(row.window.Start)
		right = max(c.x(row.window.End), left+2)
		c.printf(`<rect class="%s" x="%d" y="%d" width="%d" height="18" rx="3"/>`, row.kind, left, y-9, right-left)
	}

	width := characterWidth * min(len(row.label), maxLabelLength)
	switch {
	case width+2*characterWidth < right-left:
		c.text("label", "middle", (left+right)/2, y, row.label)
	case right+width < pictureWidth || left-width < plotLeft:
		c.text("label", "start", right+5, y, row.label)
	default:
		c.text("label", "end", left-5, y, row.label)
	}
}

// text draws a label that is centered on y. A long label is shortened, and has its whole text as a tooltip.
func (c *canvas) text(class, anchor string, x, y int, label string) {
	content := escapeXML(label)
	if runes := []rune(label); len(runes) > maxLabelLength {
		content = escapeXML(string(runes[:maxLabelLength-1])) + "…<title>" + content + "</title>"
	}
	c.printf(`<text class="%s" text-anchor="%s" x="%d" y="%d">%s</text>`, class, anchor, x, y+4, content)
}

func escapeXML(text string) string {
	var b bytes.Buffer
	_ = xml.EscapeText(&b, []byte(text)) // a Buffer does not fail
	return b.String()
}

func (c *canvas) printf(format string, args ...any) {
	fmt.Fprintf(c, format, args...)
	c.WriteByte('\n')
}
