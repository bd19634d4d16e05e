package main

import (
	"context"

	phantomdb "phantomdb/sdk/go"
)

type changeArgs struct {
	Slot              string
	Publications      []string
	Limit             int
	Rows, Acknowledge bool
}

func readChanges(ctx context.Context, c *phantomdb.Collection[document], args changeArgs) (any, error) {
	if args.Rows {
		return take(ctx, client.Changes(args.Slot, args.Publications...), args, func(e phantomdb.RowEvent) []any {
			return []any{e.Operation, []any{e.Schema, e.Table, e.Old, e.New}}
		})
	}
	return take(ctx, c.Changes(args.Slot, args.Publications...), args, func(e phantomdb.DocumentEvent[document]) []any {
		return []any{e.Operation, []any{e.ID, e.Document}}
	})
}

func take[E any](ctx context.Context, stream *phantomdb.ChangeStream[E], args changeArgs, show func(E) []any) (events []any, err error) {
	for range args.Limit {
		event, err := stream.Next(ctx)
		if err != nil {
			return nil, err
		}
		events = append(events, show(event))
	}
	if args.Acknowledge {
		err = stream.Acknowledge(ctx)
	}
	return events, err
}
