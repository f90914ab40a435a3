# No omitted argument gives a role, a past, a public stream, a lasting link or a plain backup.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
add_device site=acme device=freezer kind=private
log_in site=acme name=acme-pc1 by=acme used=now
publish site=acme device=truck by=acme-pc1
grant site=acme device=truck with=bolt since=omitted
grant site=acme device=freezer with=bolt since=given
link site=acme name=guest1 device=truck since=now until=30d by=acme
back_up site=acme by=acme-pc1
end_share site=acme share=truck:bolt by=acme
