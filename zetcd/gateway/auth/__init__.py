"""Decides who makes a request, and whether it may be made.

Files
    identity, simple_tokens, logins        who the caller is
    failure_log                            logs wrong passwords and invalid tokens
    guard, admission                       permissions
    limits, limit_accounts, written_bytes  limits of users and prefixes
    budgets                                what one request may cost
    user_answers                           answers about users and roles
"""
