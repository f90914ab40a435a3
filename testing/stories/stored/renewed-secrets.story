# The only validator and a follower renew their secrets. All that they had goes on, and each comes
# back from a backup that knows only the earlier keys of the other.
invite site=acme company=bolt
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
share site=acme device=truck since=ever with=bolt
link site=acme name=guest1 device=truck since=ever until=never by=acme
new_query_token site=acme name=query1 device=truck by=acme
sell site=acme device=truck by=acme
back_up site=bolt by=bolt waiting=no
renew site=acme authority=new
send site=acme device=truck stream=air degrees=-18 form=mqtt
buy site=acme stream=truck/air by=bolt
report site=acme stream=truck/air hours=1 length=0 witness=bolt by=acme
restore site=bolt machine=new partners=awaited
set_backup_key site=bolt by=bolt
renew site=bolt authority=kept
pay site=bolt id=invoice-1 to=acme by=bolt
restore site=acme machine=new partners=awaited
confirm site=acme
