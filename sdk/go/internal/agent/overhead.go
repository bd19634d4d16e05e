package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	phantomdb "phantomdb/sdk/go"
)

var barePool *pgxpool.Pool

type point struct {
	Name  string
	Tags  []string
	Total int
}

func openDriver(ctx context.Context, url string) (err error) {
	if barePool != nil {
		barePool.Close()
	}
	barePool, err = pgxpool.New(context.WithoutCancel(ctx), url)
	return err
}

func pointQuery(ctx context.Context, r request) func() error {
	pool := map[string]*pgxpool.Pool{"driver": barePool, "library": client.Pool}[r.Side]
	if r.Query == "row" {
		return func() error {
			return pool.QueryRow(ctx, "SELECT balance FROM account WHERE id = $1", 1).Scan(new(int))
		}
	}
	if r.Side == "driver" {
		return func() error {
			return pool.QueryRow(ctx, "SELECT doc, version FROM points WHERE _id = $1", "1").Scan(new(point), new(int64))
		}
	}
	points := phantomdb.NewCollection[point](client, "points")
	return func() error {
		_, err := points.Get(ctx, "1")
		return err
	}
}

func timeQueries(ctx context.Context, r request) ([]time.Duration, error) {
	query, durations := pointQuery(ctx, r), make([]time.Duration, r.Count)
	for i := range durations {
		began := time.Now()
		if err := query(); err != nil {
			return nil, err
		}
		durations[i] = time.Since(began)
	}
	return durations, nil
}
