"""The routes of requests that another actor or the leader answers: leases, member changes and maintenance."""
