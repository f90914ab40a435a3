# Each kind of credential, valid and ended, for the calls of all routes at the end of the story.
add_device site=acme device=freezer kind=private
add_device site=acme device=truck kind=private
send site=acme device=freezer stream=air degrees=-18 form=http
send site=acme device=truck stream=air degrees=-18 form=http
renew_token site=acme device=freezer
log_in site=acme name=acme-pc1 by=acme used=now
log_in site=acme name=acme-pc2 by=acme used=now
end_login site=acme name=acme-pc2
link site=acme name=guest1 device=truck since=ever until=never by=acme-pc1
link site=acme name=guest2 device=freezer since=ever until=90min by=acme
new_token site=acme name=reader1 device=truck until=never by=acme
new_token site=acme name=reader2 device=freezer until=90min by=acme
new_query_token site=acme name=query1 device=truck by=acme
pass_hours hours=2
subscribe site=acme as=reader1
subscribe site=acme as=reader2
subscribe site=acme as=local-network
follow site=acme share=truck:acme
