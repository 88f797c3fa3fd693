#include "server/replica/observers/local_delivery.h"

#include <utility>

namespace raftkv::server {

void LocalDelivery::deliver_logged(Publication&& publication, bool record) {
  if (!muted_ && !subscriptions_.empty()) push(publication);
  if (record) history_.add_message(std::move(publication));
  notify_observers(true);
}

void LocalDelivery::deliver_unlogged(const Publication& publication) {
  push(publication);
  if (history_.active()) history_.add_unlogged(publication);
  notify_observers(false);
}

size_t LocalDelivery::report_loss() {
  history_.add_unlogged_of_unknown_channel();
  return subscriptions_.disconnect_all();
}

void LocalDelivery::push(const Publication& publication) {
  in_progress_ = true;
  subscriptions_.deliver(publication);
  in_progress_ = false;
}

void LocalDelivery::notify_observers(bool logged) {
  for (DeliveryObserver* observer : observers_) observer->on_delivered(logged);
  observers_.clear();
}

}  // namespace raftkv::server
